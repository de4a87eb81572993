package link

import (
	"strings"

	"github.com/midge-nats/midge/trace"
)

// Ending says why a server's trace message shows neither a receiver nor an error.
type Ending int

// The endings. Only NoInterest is a failure.
const (
	NoEnding     Ending = iota // the trace message needs no such explanation
	NoInterest                 // nobody subscribes to the subject
	InAccount                  // the message entered another account, which may hide its receivers
	InDomain                   // an opaque domain shows no receiver
	AtAPI                      // the message is a request that was handed to an API of the server
	MaybeService               // the server itself may have taken the message, for which it records no event
)

// Ending returns why the trace ends at n. The name is that of the account for InAccount, and of the API for AtAPI.
func (n *Node) Ending() (ending Ending, name string) {
	in := n.Message.Ingress()
	if in.Error != "" {
		return NoEnding, ""
	}
	subject, account, api := in.Subject, "", ""
	for i := range n.Message.Events {
		switch e := &n.Message.Events[i]; e.Type {
		case trace.EgressType, trace.JetStreamType:
			return NoEnding, ""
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
	case strings.HasPrefix(subject, "$SYS.REQ.") || n.Message.Server.JetStream && isJetStreamService(subject):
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
