package core

import (
	"slices"
	"strings"
)

// LinkedDomains returns the sorted names of the JetStream domains whose API the account's links offer, also those that
// are several links away. It reads all subscriptions, so it is only for explaining a failure. [I-11]
func (a *Account) LinkedDomains() (names []string) {
	for s := range a.Subscriptions() {
		rest, ok := strings.CutPrefix(s.subject, "$JS.")
		if !ok || s.conn == nil || !s.conn.Kind().IsLink() || s.viaImport != nil {
			continue
		}
		if name, rest, _ := strings.Cut(rest, "."); name != "*" && name != "API" && (rest == "API.INFO" || rest == "API.CONSUMER.>") {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
