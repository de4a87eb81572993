package link

import (
	"strings"

	"github.com/midge-nats/midge/trace"
)

// Ending says why a server's trace message shows neither a receiver nor an error.
type Ending int

// The values of Ending. Only NoInterest means that the delivery failed.
const (
	NoEnding     Ending = iota // the trace message needs no such explanation
	NoInterest                 // nobody subscribes to the subject
	InAccount                  // the message entered another account, which may hide its receivers
	InDomain                   // an opaque domain shows no receiver
	AtAPI                      // the message is a request that was handed to an API of the server
	MaybeService               // a service inside the server may have received the message; such deliveries are not traced
)

// Ending returns why the trace ends at n. The name result is the account's name for InAccount, the API's name for
// AtAPI, and empty otherwise.
func (n *Node) Ending() (ending Ending, name string) {
	in := n.Message.Ingress()
	if in.Error != "" || len(in.MQTT.Stores()) > 0 || len(n.Responses) > 0 || n.IsOnWayBack() {
		return NoEnding, ""
	}
	subject := in.Subject
	account := ""
	api := ""
	staysInDomain := false
	for i := range n.Message.Events {
		switch e := &n.Message.Events[i]; e.Type {
		case trace.EgressType, trace.JetStreamType:
			// The border of a JetStream domain also stops the requests that this server answers.
			staysInDomain = e.StaysInDomain
			if !staysInDomain {
				return NoEnding, ""
			}
		case trace.MappingType:
			subject = e.To
		case trace.StreamExportType:
			account = e.Account
		case trace.ServiceImportType:
			account = e.Account
			if strings.HasPrefix(e.To, "$JS.API.") {
				api = "JetStream API"
			} else if strings.HasPrefix(e.To, "$SYS.REQ.") {
				api = "system API"
			}
		}
	}
	switch {
	case n.Domain() != "":
		return InDomain, ""
	case api != "":
		return AtAPI, api
	case staysInDomain:
		return NoEnding, ""
	case strings.HasPrefix(subject, "$SYS.REQ.") || (n.Message.Server.JetStream && isJetStreamService(subject)):
		return MaybeService, ""
	case in.Kind != trace.Client && n.Parent != nil:
		return NoEnding, "" // other servers may have receivers
	case account != "":
		return InAccount, account
	}
	return NoInterest, ""
}

func isJetStreamService(subject string) bool {
	return strings.HasPrefix(subject, "$JS.") && !strings.HasPrefix(subject, "$JS.EVENT.")
}
