package netx

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"strconv"
	"strings"
)

// The signatures of the two versions of a PROXY protocol header. [V-20]
const (
	proxyV1Prefix = "PROXY "
	proxyV2Prefix = "\r\n\r\n\x00\r\nQUIT\n"
)

// The maximum lengths of a PROXY protocol header, in bytes. [V-21]
const (
	maxProxyV1Bytes = 107  // defined by the PROXY protocol
	maxProxyV2Bytes = 4096 // load balancers send a few hundred bytes, including all their extensions
)

// The values of the two bytes that follow the signature in a version 2 header.
const (
	// The first byte after the signature holds the version and the command.
	proxyLocal   = 0x20 // the proxy's own connection, such as a health check
	proxyProxied = 0x21 // a connection on behalf of a client

	// The second byte after the signature holds the address family in its high four bits, and the transport in the low.
	proxyTCP4         = 0x11
	proxyTCP6         = 0x21
	maxProxyFamily    = 3 // AF_UNIX
	maxProxyTransport = 2 // SOCK_DGRAM
)

// errShortHeader means that the input ends before the header is complete.
var errShortHeader = errors.New("incomplete header")

// parseProxyHeader parses the PROXY protocol header at the beginning of b. It returns the header's length, which is 0
// if b does not begin with a header. The source address is the zero AddrPort if the header has no TCP address, as in a
// load balancer's own health check.
func parseProxyHeader(b []byte) (source netip.AddrPort, n int, err error) {
	begins := func(signature string) bool {
		return strings.HasPrefix(signature, string(b[:min(len(b), len(signature))]))
	}
	switch {
	case begins(proxyV1Prefix):
		return parseProxyV1(b)
	case begins(proxyV2Prefix):
		return parseProxyV2(b)
	}
	return source, 0, nil
}

// parseProxyV1 parses a line such as "PROXY TCP4 192.0.2.1 192.0.2.2 50000 4222\r\n".
func parseProxyV1(b []byte) (source netip.AddrPort, n int, err error) {
	n = bytes.IndexByte(b[:min(len(b), maxProxyV1Bytes)], '\n') + 1
	switch {
	case n == 0 && len(b) >= maxProxyV1Bytes:
		return source, 0, fmt.Errorf("version 1 header is longer than %d bytes", maxProxyV1Bytes)
	case n == 0:
		return source, 0, errShortHeader
	}
	line, ok := strings.CutSuffix(string(b[len(proxyV1Prefix):n]), "\r\n")
	words := strings.Split(line, " ")
	if ok && words[0] == "UNKNOWN" {
		return source, n, nil
	}
	if ok && len(words) == 5 {
		from, fromOK := parseProxyAddress(words[0], words[1], words[3])
		if _, toOK := parseProxyAddress(words[0], words[2], words[4]); fromOK && toOK {
			return from, n, nil
		}
	}
	return source, 0, fmt.Errorf("invalid version 1 header %q", b[:n])
}

// parseProxyAddress parses a host and port from a version 1 header, and reports whether they are valid for the address
// family, "TCP4" or "TCP6".
func parseProxyAddress(family, host, port string) (netip.AddrPort, bool) {
	addr, hostErr := netip.ParseAddr(host)
	number, portErr := strconv.ParseUint(port, 10, 16)
	isTCP4, isTCP6 := family == "TCP4" && addr.Is4(), family == "TCP6" && addr.Is6() && addr.Zone() == ""
	hostOK := hostErr == nil && (isTCP4 || isTCP6)
	// A leading zero could be read as octal. ParseAddr refuses it in an address. [PROXY protocol 2.1]
	portOK := portErr == nil && (port == "0" || port[0] != '0')
	return netip.AddrPortFrom(addr.Unmap(), uint16(number)), hostOK && portOK
}

// parseProxyV2 parses a version 2 header, which is binary. It skips the extensions after the addresses.
func parseProxyV2(b []byte) (source netip.AddrPort, n int, err error) {
	const fixed = len(proxyV2Prefix) + 4 // the signature plus the command, family and length fields
	if len(b) < fixed {
		return source, 0, errShortHeader
	}
	command, family := b[fixed-4], b[fixed-3]
	n = fixed + int(binary.BigEndian.Uint16(b[fixed-2:]))
	switch {
	case command != proxyLocal && command != proxyProxied:
		return source, 0, fmt.Errorf("unknown version or command %#02x", command)
	case n > maxProxyV2Bytes:
		return source, 0, fmt.Errorf("version 2 header of %d bytes is longer than %d", n, maxProxyV2Bytes)
	case len(b) < n:
		return source, 0, errShortHeader
	case command == proxyLocal:
		return source, n, nil
	case family>>4 > maxProxyFamily, family&0x0f > maxProxyTransport:
		return source, 0, fmt.Errorf("unknown address family or transport %#02x", family)
	case family != proxyTCP4 && family != proxyTCP6:
		// What is valid but not implemented counts as UNSPEC. [PROXY protocol 2.2]
		return source, n, nil
	}
	// The body has the source and destination addresses, of size bytes each, followed by the two ports.
	size := 4
	if family == proxyTCP6 {
		size = 16
	}
	body := b[fixed:n]
	if len(body) < 2*size+4 {
		return source, 0, errors.New("version 2 header is too short for its addresses")
	}
	addr, _ := netip.AddrFromSlice(body[:size])
	return netip.AddrPortFrom(addr.Unmap(), binary.BigEndian.Uint16(body[2*size:])), n, nil
}
