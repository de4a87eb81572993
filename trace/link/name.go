package link

import "strings"

// The length of a server id, and the length of the prefix that is displayed. The first two characters of an id hardly
// vary, so the prefix has about 32 random bits.
const (
	serverIDLength = 56
	shortIDLength  = 8
)

// IsServerID reports whether name has the form of a server's id. A server without a server_name uses its id as its
// name, and gets a new id at each start.
func IsServerID(name string) bool {
	return len(name) == serverIDLength && name[0] == 'N' && strings.Trim(name, "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567") == ""
}

// ShortName returns a server's name for display. If the name is a server id, ShortName returns only a prefix of it.
func ShortName(name string) string {
	if IsServerID(name) {
		return name[:shortIDLength] + "…"
	}
	return name
}

// Name returns the name under which n is displayed: that of its opaque domain, or the [ShortName] of its server.
func (n *Node) Name() string {
	if domain := n.Domain(); domain != "" {
		return ShortName(domain)
	}
	return ShortName(n.Message.Server.Name)
}
