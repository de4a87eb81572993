package diagnosis

// This file says what is known about a client that is missed. [I-18]

import (
	"cmp"
	"time"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/jetstream/api"
)

// Departure is the end of a client's connection, or the refusal of one.
type Departure struct {
	Client    *api.ClientIdentity
	Why       drops.Closing
	Age       time.Duration
	IsRefusal bool
}

// LastClient is the client of a consumer's last delivery, or one with its name and user.
type LastClient struct {
	Client      *api.ClientIdentity // nil if it is hidden
	IsConnected bool                // known only of the leader's server
	Departure   *Departure          // nil if none is known
}

func (d *Departure) describe() string {
	return d.Why.Describe(d.IsRefusal, wording.Duration(d.Age)+" ago") + "."
}

// describeLastClient returns a space and the sentences about the last client, or "". The remedy is "" if it only needs
// to be started.
func describeLastClient(f *Facts) (text, remedy string) {
	c, refused := f.LastClient, f.RefusedClient
	switch {
	case c == nil && refused != nil:
		return " The account's client" + identify(refused.Client) + " " + refused.describe() + " Whether it uses this consumer is unknown.", ""
	case c == nil:
		return "", ""
	}
	text = " Its last client" + identify(c.Client) + " "
	switch {
	case c.Departure == nil:
		text += choose(f.LastTimeout.After(f.LastAnswer), "has not answered the messages that it got, and ", "")
		text += choose(c.IsConnected, "is still connected.", "is not known to have left.")
		return text, restartSilentClient + choose(c.IsConnected, "", " If it no longer runs, start it.")
	case c.IsConnected:
		return text + c.Departure.describe() + " A client of that name and user is connected now.", "If that one stays silent: " + restartSilentClient
	case refused != nil:
		return text + c.Departure.describe() + " It " + refused.describe(), cmp.Or(refused.Why.Remedy(), c.Departure.Why.Remedy())
	}
	return text + c.Departure.describe(), c.Departure.Why.Remedy()
}

const restartSilentClient = "Look for a handler that hangs in that client, or for a pull or subscription that has ended, and restart it."

func describeNoClient(f *Facts) (text, remedy string) {
	text = describeWaiting(f)
	remedy = "Start the client. If it runs, check that it pulls from this consumer, in this account and domain, " +
		"and that links allow that. If it cannot connect, see the server's log."
	if f.Config.Push() {
		var subscribers string
		subscribers, remedy = describeSubscribers(f)
		text += subscribers
		if f.DeniedSubscription != nil || len(f.OtherGroups) > 0 {
			return text, remedy
		}
	}
	client, specific := describeLastClient(f)
	if f.MayBeWorkedOn {
		client += " Whether a client still reports progress on the unacknowledged messages is unknown."
	}
	if specific == "" && !f.Config.Push() {
		remedy += " For a job that runs less often, set " + api.StuckAfterKey + " in the consumer's metadata."
	}
	if r := f.RefusedClient; r != nil && f.LastClient == nil && r.Why.Remedy() != "" {
		remedy = "If it is the missing client: " + r.Why.Remedy() + " Otherwise: " + remedy
	}
	return text + client, cmp.Or(specific, remedy)
}
