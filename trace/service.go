package trace

import "strings"

// servicePrefixes are the beginnings of the subjects on which servers themselves listen: for JetStream, its
// replication, the system account, and responses that cross accounts or gateways.
var servicePrefixes = [...]string{"$JS.", "$JSC.", "$NRG.", "$SYS.", "_R_.", "_GR_.", "$GR."}

// IsServiceSubject reports whether a server may itself act on a message with the given subject. nats-server and early
// releases of midge do so even if the message is trace-only. [trace.md 13]
func IsServiceSubject(subject string) bool {
	for _, prefix := range servicePrefixes {
		if strings.HasPrefix(subject, prefix) {
			return true
		}
	}
	return false
}
