package conformance

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"
)

const (
	// longValueBytes is the size above which a payload or a header's value is shown
	// by its checksum.
	longValueBytes = 160

	// minKeyBytes is the size from which an alias is taken for a public key, and is
	// also replaced inside of texts.
	minKeyBytes = 40

	hopHeader = "Nats-Trace-Hop"
)

// What is random in subjects and texts.
var (
	serverID      = regexp.MustCompile(`\bN[A-Z2-7]{55}\b`)
	gatewayPrefix = regexp.MustCompile(`^_GR_\.[^.\s]+\.[^.\s]+\.`)
	replySubject  = regexp.MustCompile(`^(_INBOX|_R_)\.\S+$`)
	replyInText   = regexp.MustCompile(`(_INBOX|_R_)\.[^\s"]+`)
	ackSubject    = regexp.MustCompile(`^(\$JS\.ACK\.[^.]+\.[^.]+\.\d+\.\d+\.\d+\.)\d+(\.\d+)$`)
)

// normalizer turns what was seen into what is the same on every run: ids, times and
// random subjects go, and lists whose order is the server's choice are sorted.
type normalizer struct {
	aliases map[string]string
	roles   map[string]string    // by server
	clients map[clientKey]string // ids of the scenario's connections
}

// clientKey is how a server knows a connection.
type clientKey struct {
	server string
	cid    uint64
}

func newNormalizer(aliases map[string]string) *normalizer {
	return &normalizer{aliases: aliases, roles: make(map[string]string), clients: make(map[clientKey]string)}
}

// assignRole takes a role from whoever had it. A server is shown by its newest role.
func (n *normalizer) assignRole(role, server string) {
	maps.DeleteFunc(n.roles, func(_, has string) bool { return has == role })
	n.roles[server] = role
}

// name returns the role or the alias of a name, if it has one.
func (n *normalizer) name(name string) string {
	return cmp.Or(n.roles[name], n.aliases[name], name)
}

// withRoles replaces the names of servers anywhere in v.
func (n *normalizer) withRoles(v any) any {
	return mapStrings(v, func(s string) string { return cmp.Or(n.roles[s], s) })
}

// withAliases replaces names, keys and server ids anywhere in v.
func (n *normalizer) withAliases(v any) any {
	return mapStrings(v, func(s string) string { return n.withoutKeys(n.name(s)) })
}

// withoutKeys replaces public keys inside a text.
func (n *normalizer) withoutKeys(text string) string {
	for key, alias := range n.aliases {
		if len(key) >= minKeyBytes {
			text = strings.ReplaceAll(text, key, alias)
		}
	}
	return serverID.ReplaceAllString(text, "<server id>")
}

// message shows a message that is no trace. paths, if any, select from its payload;
// hops renumbers its Nats-Trace-Hop as in the traces.
func (n *normalizer) message(m *message, paths []string, hops map[string]string) map[string]any {
	shown := envelope(m)
	shown["subj"] = n.withoutKeys(subjectShape(m.subject))
	var headers []string
	for _, h := range slices.SortedStableFunc(slices.Values(m.headers), func(a, b header) int { return cmp.Compare(a.key, b.key) }) {
		value := n.headerValue(h.key, h.value)
		if strings.EqualFold(h.key, hopHeader) {
			value = cmp.Or(hops[value], value)
		}
		headers = append(headers, h.key+": "+value)
	}
	if headers != nil {
		shown["hdr"] = headers
	}
	if paths != nil {
		shown["data"] = n.pickPayload(m, paths)
	} else if len(m.data) > 0 {
		shown["data"] = n.withRoles(payloadShape(m.data))
	}
	return shown
}

// envelope shows the subject, reply subject and status.
func envelope(m *message) map[string]any {
	shown := map[string]any{"subj": subjectShape(m.subject)}
	if m.reply != "" {
		shown["reply"] = subjectShape(m.reply)
	}
	if m.status != "" {
		shown["status"] = m.status
	}
	return shown
}

func (n *normalizer) pickPayload(m *message, paths []string) any {
	data, err := m.decompressed()
	if err != nil {
		return "cannot be decompressed"
	}
	v, err := decode(data)
	if err != nil {
		return payloadShape(data)
	}
	return n.withAliases(pick(n.withRoles(v), paths))
}

func (n *normalizer) headerValue(key, value string) string {
	switch strings.ToLower(key) {
	case "nats-trace-dest":
		if strings.HasPrefix(value, "_R_.") {
			return subjectShape(value)
		}
	case "nats-request-info":
		if info, err := decode([]byte(value)); err == nil {
			return n.requestInfo(asObject(info))
		}
	case "nats-time-stamp":
		return "*"
	case "nats-stream-source": // its last field differs from run to run
		if i := strings.LastIndexByte(value, ' '); i > 0 {
			return value[:i] + " *"
		}
	}
	if len(value) > longValueBytes {
		return checksum([]byte(value))
	}
	return value
}

func (n *normalizer) requestInfo(info map[string]any) string {
	var kept []string
	for _, key := range []string{"acc", "svc", "user"} {
		if value, ok := info[key].(string); ok {
			kept = append(kept, key+"="+n.name(value))
		}
	}
	return "{" + strings.Join(kept, " ") + "}"
}

// subjectShape hides what is random in a reply subject.
func subjectShape(subject string) string {
	subject = gatewayPrefix.ReplaceAllString(subject, "")
	subject = replySubject.ReplaceAllString(subject, "$1.*")
	return ackSubject.ReplaceAllString(subject, "$1*$2")
}

func hideInboxes(text string) string { return replyInText.ReplaceAllString(text, "$1.*") }

// payloadShape returns JSON without its times, short text as it is, and else a checksum.
func payloadShape(data []byte) any {
	var v any
	switch {
	case isStructured(data) && json.Unmarshal(data, &v) == nil:
		dropTimes(v)
		return v
	case len(data) > longValueBytes || !utf8.Valid(data):
		return checksum(data)
	}
	return string(data)
}

func checksum(data []byte) string {
	return fmt.Sprintf("(%d bytes, sha256 %x)", len(data), sha256.Sum256(data))
}

func dropTimes(v any) {
	object := asObject(v)
	for _, key := range []string{"created", "ts", "time", "timestamp", "first_ts", "last_ts"} {
		delete(object, key)
	}
	for _, member := range object {
		dropTimes(member)
	}
	for _, element := range asList(v) {
		dropTimes(element)
	}
}
