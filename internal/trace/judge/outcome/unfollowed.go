package outcome

import "slices"

// SessionStream keeps the messages for MQTT sessions until their clients have acknowledged them.
const SessionStream = "$MQTT_msgs"

// ExplainUnfollowed returns a clause that says why no stream has followed the message, although it was asked to. [D-40]
func (o *Outcome) ExplainUnfollowed() string {
	isForSession := func(e End) bool { return e.Place == MQTTStore && e.Node.Message.Ingress().MQTT.Stored }
	undecided := Select(o.Unseen, Stream)
	switch {
	case len(undecided) > 0:
		return undecided[0].DescribeUnseen() + ", so it is not followed"
	case len(Select(o.Receivers, Stream)) > 0:
		return "a message is followed only in the streams of your own account for which you may send $JS.API.STREAM.FIND, " +
			"if it gets there through midge servers alone, and no tracing domain hides them"
	case slices.ContainsFunc(o.Receivers, isForSession):
		return "it is stored for MQTT sessions in stream " + SessionStream + ", where it is not followed; midge find shows whether it still waits"
	}
	return "the trace shows no stream that stored the message"
}
