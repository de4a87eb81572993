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

	// minKeyBytes is the length from which a name counts as a public key. Keys are also replaced inside longer strings.
	minKeyBytes = 40

	hopHeader = "Nats-Trace-Hop"
)

// These expressions match the random parts of subjects and texts.
var (
	serverID      = regexp.MustCompile(`\bN[A-Z2-7]{55}\b`)
	gatewayPrefix = regexp.MustCompile(`^_GR_\.[^.\s]+\.[^.\s]+\.`)
	replySubject  = regexp.MustCompile(`^(_INBOX|_R_)\.\S+$`)
	replyInText   = regexp.MustCompile(`(_INBOX|_R_)\.[^\s"]+`)
	ackSubject    = regexp.MustCompile(`^(\$JS\.ACK\.[^.]+\.[^.]+\.\d+\.\d+\.\d+\.)\d+(\.\d+)$`)
)

// normalizer makes observations comparable across runs. It removes ids, times and random subjects, and sorts lists that
// have no defined order.
type normalizer struct {
	aliases map[string]string
	roles   map[string]string    // role names, by server name
	clients map[clientKey]string // ids of the scenario's connections
}

// clientKey identifies a connection by its server and its client id.
type clientKey struct {
	server string
	cid    uint64
}

func newNormalizer(aliases map[string]string) *normalizer {
	return &normalizer{aliases: aliases, roles: make(map[string]string), clients: make(map[clientKey]string)}
}

// assignRole moves a role, such as "leader", to a server. Outcomes refer to a server by its latest role.
func (n *normalizer) assignRole(role, server string) {
	maps.DeleteFunc(n.roles, func(_, has string) bool { return has == role })
	n.roles[server] = role
}

// displayName returns the role or the alias of a name, if it has one.
func (n *normalizer) displayName(displayName string) string {
	return cmp.Or(n.roles[displayName], n.aliases[displayName], displayName)
}

// replaceServersWithRoles replaces each server name in v with that server's role, such as "leader", if it has one.
func (n *normalizer) replaceServersWithRoles(v any) any {
	return mapStrings(v, func(s string) string { return cmp.Or(n.roles[s], s) })
}

// replaceWithAliases replaces the names, public keys and server ids in v with aliases that are the same in every run.
func (n *normalizer) replaceWithAliases(v any) any {
	return mapStrings(v, func(s string) string { return n.replacePublicKeys(n.displayName(s)) })
}

// replacePublicKeys replaces the public keys in text with their aliases, and server ids with a placeholder.
func (n *normalizer) replacePublicKeys(text string) string {
	for key, alias := range n.aliases {
		if len(key) >= minKeyBytes {
			text = strings.ReplaceAll(text, key, alias)
		}
	}
	return serverID.ReplaceAllString(text, "<server id>")
}

// normalizeMessage normalizes a message other than a trace message. paths, if any, select fields of the payload. hops
// maps the Nats-Trace-Hop header to its normalized id.
func (n *normalizer) normalizeMessage(m *message, paths []string, hops map[string]string) map[string]any {
	shown := normalizeEnvelope(m)
	shown["subj"] = n.replacePublicKeys(normalizeSubject(m.subject))
	var headers []string
	for _, h := range slices.SortedStableFunc(slices.Values(m.headers), func(a, b header) int { return cmp.Compare(a.key, b.key) }) {
		value := n.normalizeHeaderValue(h.key, h.value)
		if strings.EqualFold(h.key, hopHeader) {
			value = cmp.Or(hops[value], value)
		}
		headers = append(headers, h.key+": "+value)
	}
	if headers != nil {
		shown["hdr"] = headers
	}
	if paths != nil {
		shown["data"] = n.selectPayloadPaths(m, paths)
	} else if len(m.data) > 0 {
		shown["data"] = n.replaceServersWithRoles(normalizePayload(m.data))
	}
	return shown
}

// normalizeEnvelope returns the normalized subject, reply subject and status.
func normalizeEnvelope(m *message) map[string]any {
	shown := map[string]any{"subj": normalizeSubject(m.subject)}
	if m.reply != "" {
		shown["reply"] = normalizeSubject(m.reply)
	}
	if m.status != "" {
		shown["status"] = m.status
	}
	return shown
}

func (n *normalizer) selectPayloadPaths(m *message, paths []string) any {
	data, err := m.decompressed()
	if err != nil {
		return "cannot be decompressed"
	}
	v, err := decode(data)
	if err != nil {
		return normalizePayload(data)
	}
	return n.replaceWithAliases(selectPaths(n.replaceServersWithRoles(v), paths))
}

func (n *normalizer) normalizeHeaderValue(key, value string) string {
	switch strings.ToLower(key) {
	case "nats-trace-dest":
		if strings.HasPrefix(value, "_R_.") {
			return normalizeSubject(value)
		}
	case "nats-request-info":
		if info, err := decode([]byte(value)); err == nil {
			return n.normalizeRequestInfo(asObject(info))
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

func (n *normalizer) normalizeRequestInfo(info map[string]any) string {
	var kept []string
	for _, key := range []string{"acc", "svc", "user"} {
		if value, ok := info[key].(string); ok {
			kept = append(kept, key+"="+n.displayName(value))
		}
	}
	return "{" + strings.Join(kept, " ") + "}"
}

// normalizeSubject replaces the random parts of a reply subject with placeholders.
func normalizeSubject(subject string) string {
	subject = gatewayPrefix.ReplaceAllString(subject, "")
	subject = replySubject.ReplaceAllString(subject, "$1.*")
	return ackSubject.ReplaceAllString(subject, "$1*$2")
}

func hideInboxes(text string) string { return replyInText.ReplaceAllString(text, "$1.*") }

// normalizePayload normalizes a payload. JSON loses its timestamps, short text is unchanged, and anything else becomes
// a checksum.
func normalizePayload(data []byte) any {
	var v any
	switch {
	case looksLikeObjectOrArray(data) && json.Unmarshal(data, &v) == nil:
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
