package diagnosis

import (
	"cmp"
	"strings"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/drops"
	"github.com/midge-nats/midge/jetstream/api"
)

// Departure is the end of a client's connection, or the refusal of one.
type Departure struct {
	Client    *api.ClientIdentity
	Why       drops.Closing
	Age       time.Duration
	IsRefusal bool
}

func (d *Departure) describe() string {
	return d.Why.Describe(d.IsRefusal, formatDuration(d.Age)+" ago") + "."
}

// nameClient returns such as ` "mailer" (user app, on hub-2)`.
func (d *Departure) nameClient() string {
	return strings.TrimPrefix(nameClient(&Drop{Client: d.Client}), "The client")
}

func describeNoClient(f *Facts) (text, remedy string) {
	text, remedy = describeAbsence(f)
	if f.DeniedSubscription != nil {
		return text, remedy
	}
	if d := f.Departure; d != nil {
		text += " Its last client" + d.nameClient() + " " + d.describe()
		remedy = cmp.Or(d.Why.Remedy(), remedy)
	}
	if d := f.RefusedClient; d != nil {
		return text + " It " + d.describe(), cmp.Or(d.Why.Remedy(), remedy)
	}
	if d := f.Suspect; d != nil {
		text += " The account's client" + d.nameClient() + " " + d.describe() + " Whether it uses this consumer is unknown."
		if r := d.Why.Remedy(); r != "" {
			remedy = "If that is its client: " + r + " Otherwise: " + remedy
		}
	}
	return text, remedy
}
