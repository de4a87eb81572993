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
		isFromLink := s.conn != nil && s.conn.Kind().IsLink() && s.viaImport == nil
		if !ok || !isFromLink {
			continue
		}
		name, rest, _ := strings.Cut(rest, ".")
		offersAPI := rest == "API.INFO" || rest == "API.CONSUMER.>"
		if offersAPI && name != "*" && name != "API" {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
