package outcome

import "github.com/midge-nats/midge/internal/trace/record/drops"

// JudgeRecord returns what a drop has meant for its message, for a tool that cannot look into the streams. It claims
// only what the record proves. [I-34]
func JudgeRecord(x *drops.Entry) Code {
	code := (&Drop{Entry: x}).Judge()
	switch {
	case code == ValueReplaced && !drops.IsBucket(x.Stream):
		return MaybeJob
	case code == Dropped && mayBeMadeGood(x):
		return MaybeMadeGood
	}
	return code
}

// mayBeMadeGood reports whether a later delivery, acknowledgement or publish can make up for the drop x.
func mayBeMadeGood(x *drops.Entry) bool {
	switch {
	case x.Reason == drops.Terminated.String(), x.IsOtherMessage():
		return false
	case x.Consumer != "", x.StoredSubject != "", x.IsAskedForAgain(), x.Reason == drops.StreamUnconfirmed.String():
		return true
	}
	isForSubscriber := x.To != nil && x.To.Kind == "Client"
	return x.ID != "" && x.Seq == 0 && !isForSubscriber
}

// IsLoss reports whether a record, of whose message nothing else is known, proves that the message is lost.
func IsLoss(x *drops.Entry) bool { return JudgeRecord(x).Status() == Failed && mayBeLoss(x) }
