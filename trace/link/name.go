package link

import "strings"

// The lengths of a server's id, and of the part of it that is shown. The first two characters hardly vary, which leaves
// about 32 random bits.
const (
	serverIDLength = 56
	shortIDLength  = 8
)

// IsServerID reports whether name has the form of a server's id. A server without a server_name uses its id as its
// name, and gets a new id at each start.
func IsServerID(name string) bool {
	return len(name) == serverIDLength && name[0] == 'N' && strings.Trim(name, "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567") == ""
}

// ShortName returns a server's name for display: the name itself, or the beginning of the id of a server without one.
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
