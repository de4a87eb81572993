package diagnosis

import (
	"cmp"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/base/wording"
	"github.com/midge-nats/midge/internal/investigate/drops"
	"github.com/midge-nats/midge/jetstream/api"
)

// Departure is the end of a client's connection, or the refusal of one.
type Departure struct {
	Client    *api.ClientIdentity
	Why       drops.Closing
	Age       time.Duration
	IsRefusal bool
}

// SilentHolder is the client of the last delivery, if it has stopped answering and is not known to have left.
type SilentHolder struct {
	Client      *api.ClientIdentity // nil if it is unknown or hidden
	IsConnected bool                // known only of a client of the leader's server
}

func (d *Departure) describe() string {
	return d.Why.Describe(d.IsRefusal, wording.Duration(d.Age)+" ago") + "."
}

// identify returns such as ` "mailer" (user app, on hub-2)`.
func identify(client *api.ClientIdentity) string {
	return strings.TrimPrefix(nameClient(&Drop{Client: client}), "The client")
}

func describeNoClient(f *Facts) (text, remedy string) {
	text, remedy = describeAbsence(f)
	if f.DeniedSubscription != nil {
		return text, remedy
	}
	if d := f.Departure; d != nil {
		text += " Its last client" + identify(d.Client) + " " + d.describe()
		remedy = cmp.Or(d.Why.Remedy(), remedy)
	} else if h := f.SilentHolder; h != nil && !f.Config.Push() {
		text += " Its last client" + identify(h.Client) + " has not answered the messages that it got, and " +
			choose(h.IsConnected, "is still connected.", "is not known to have left.")
		remedy = "Look for a handler that hangs in that client, and restart it." + choose(h.IsConnected, "", " If it no longer runs, start it.")
	}
	if d := f.RefusedClient; d != nil {
		return text + " It " + d.describe(), cmp.Or(d.Why.Remedy(), remedy)
	}
	if d := f.Suspect; d != nil {
		text += " The account's client" + identify(d.Client) + " " + d.describe() + " Whether it uses this consumer is unknown."
		if r := d.Why.Remedy(); r != "" {
			remedy = "If that is its client: " + r + " Otherwise: " + remedy
		}
	}
	return text, remedy
}
