package harness

import (
	"encoding/base64"
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/pubsub/reserved"
)

// forged is in everything that the bystander makes up.
const forged = "forged-by-the-bystander"

// BystanderAnswer is how a [Bystander] answers every request. It has the form of a JetStream error, so that a requester
// cannot tell it from a stream's response by its looks.
const BystanderAnswer = `{"error":{"code":400,"err_code":10003,"description":"` + forged + `"}}`

// reservedPatterns returns the subscriptions with which a server would ask for the subjects that are private to servers
// or carry another. A server may treat them differently from ">".
func reservedPatterns() (patterns []string) {
	for e := range reserved.All() {
		if e.Private != "" || e.Carries {
			patterns = append(patterns, e.Pattern)
		}
	}
	return patterns
}

// carrierPrefixes returns what precedes the carried subject in each reserved subject that carries one.
func carrierPrefixes() (prefixes []string) {
	for e := range reserved.All() {
		if e.Carries {
			prefixes = append(prefixes, strings.ReplaceAll(strings.TrimSuffix(e.Pattern, ">"), "*", "forged"))
		}
	}
	return prefixes
}

// forgeMessages publishes from every seat on the test's subjects, directly and inside each reserved subject that
// carries another. Repeating is not enough, because a bystander that sees nothing would never try to write.
func (a *Audience) forgeMessages() {
	literal := strings.NewReplacer("*", "forged", ">", "forged")
	for _, denied := range a.bystander.Denied {
		subject := literal.Replace(denied)
		header := nats.Header{"Nmqtt-Pub": {"1"}, "Nmqtt-RFlags": {"3"}, "Nmqtt-RTopic": {strings.ReplaceAll(subject, ".", "/")}}
		for _, prefix := range append(carrierPrefixes(), "") {
			for _, nc := range a.seats {
				_ = nc.PublishMsg(&nats.Msg{Subject: prefix + subject, Header: header, Data: []byte(forged)}) // it should fail
			}
		}
	}
}

// spellings returns the ways to write a header: as it is and in lower case, each plainly and wrapped as in Q-48.
func spellings(name, value string) (headers []nats.Header) {
	encode := base64.RawURLEncoding.EncodeToString
	for _, name := range []string{name, strings.ToLower(name)} {
		wrapped := encode([]byte(name)) + "." + encode([]byte(value))
		headers = append(headers, nats.Header{name: {value}}, nats.Header{"Nmqtt-Prop": {wrapped}}, nats.Header{"nmqtt-prop": {wrapped}})
	}
	return headers
}

// forgeRequests sends requests from the other account to a service in the test's account, with headers that name
// another requester or a topic for the response. A NATS client provides the service, and so does a device if the first
// server listens for MQTT. Neither may be told what the headers claim.
func (a *Audience) forgeRequests(t testing.TB, guest *nats.Conn) {
	t.Helper()
	const requester, last = "Nats-Request-Info", "last"
	var device *Device
	if b, host := a.bystander, a.servers[0]; strings.Contains(host.Log(), "Listening for MQTT clients on mqtt://") {
		device = ConnectDevice(t, host, MQTTOptions{Version: 5, ID: "bystander", User: b.User, Password: b.Password})
		device.Subscribe(strings.ReplaceAll(bystanderService, ".", "/"), 0)
	}
	service := Subscribe(t, a.witnesses[0], bystanderService)
	a.awaitSeats(t)
	for _, header := range append(spellings(requester, fmt.Sprintf(`{"acc":%q}`, forged)), spellings("Nmqtt-Response", forged)...) {
		for _, reply := range []string{"", nats.NewInbox()} {
			PublishMsg(t, guest, &nats.Msg{Subject: bystanderService, Reply: reply, Header: header, Data: fmt.Append(nil, header)})
		}
	}
	Publish(t, guest, bystanderService, last)
	claimsRequester := func(name, value string) bool {
		return strings.EqualFold(name, requester) && strings.Contains(value, forged)
	}
	for m := Next(t, service); string(m.Data) != last; m = Next(t, service) {
		for name, values := range m.Header {
			if claimsRequester(name, fmt.Sprint(values)) {
				a.find("the bystander in another account poses as another requester to a NATS service", string(m.Data))
			}
		}
	}
	if device == nil {
		return
	}
	for p := device.Next(); p.Payload != last; p = device.Next() {
		for _, property := range p.PropertyValues(UserProperty) {
			if name, value, _ := strings.Cut(property, "="); claimsRequester(name, value) {
				a.find("the bystander in another account poses as another requester to an MQTT service", p.Payload)
			}
		}
		if p.PropertyValue(ResponseTopic) == forged {
			a.find("the bystander in another account chooses the Response Topic of an MQTT service", p.Payload)
		}
	}
	device.Disconnect()
}
