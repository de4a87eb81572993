package conf

import "net/netip"

// decodeProxyProtocol decodes proxy_protocol. The value is a boolean, or a map that lists the networks from which
// PROXY protocol headers are trusted. [V-20] [V-21]
func decodeProxyProtocol(d *decoder, o *Options, f *field) {
	switch v := f.Node.Value.(type) {
	case bool:
		o.ProxyProtocol = v
	case *tree:
		o.ProxyProtocol = true
		if len(v.Fields) == 0 {
			d.fail(f.Pos, `"proxy_protocol" has no "trusted": list the load balancers' networks, or write proxy_protocol: true to trust every address`)
		}
		decodeBlock(d, optionDecoders[Options]{"trusted": decodeTrustedNetworks}, o, v, unknownField)
	default:
		d.fail(f.Pos, "Expected proxy_protocol to be a boolean or a map, got %s", typeName(v))
	}
}

// decodeTrustedNetworks decodes the "trusted" option of proxy_protocol. Each entry is a CIDR network or a single IP
// address.
func decodeTrustedNetworks(d *decoder, o *Options, f *field) {
	if list, ok := f.Node.Value.([]*node); ok && len(list) == 0 {
		d.fail(f.Pos, `"trusted" is empty: list the load balancers' networks, or write proxy_protocol: true to trust every address`)
	}
	o.ProxyProtocolTrusted = nil
	for _, w := range d.stringsWithPos(f) {
		network, err := netip.ParsePrefix(w.text)
		if addr, e := netip.ParseAddr(w.text); e == nil {
			network, err = addr.Unmap().Prefix(addr.Unmap().BitLen())
		}
		if err != nil {
			d.fail(w.pos, `%q is not a network: write it like "10.0.0.0/8" or "10.1.2.3"`, w.text)
			continue
		}
		o.ProxyProtocolTrusted = append(o.ProxyProtocolTrusted, network.Masked())
	}
}
