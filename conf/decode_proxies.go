package conf

// decodeProxies decodes the proxies block, which lists the public keys of trusted proxies. A proxy adds its signature
// to a client's CONNECT to prove that the client connected through it.
func decodeProxies(d *decoder, o *Options, f *field) {
	type proxies struct{ trusted []string }
	type proxy struct{ key string }
	t, ok := typedValue[*tree](d, f)
	if !ok {
		return
	}
	one := optionDecoders[proxy]{"key": stringOption(func(p *proxy) *string { return &p.key })}
	all := optionDecoders[proxies]{"trusted": func(d *decoder, p *proxies, f *field) {
		list, ok := f.Node.Value.([]*node)
		if !ok {
			d.fail(f.Pos, "Expected proxies' trusted field to be an array, got %v", f.Node.PlainValue())
			return
		}
		for _, n := range list {
			entry, ok := n.Value.(*tree)
			if !ok {
				d.fail(n.ErrorPos(), "Expected proxies' trusted entry to be a map/struct, got %v", n.PlainValue())
				continue
			}
			var v proxy
			decodeBlock(d, one, &v, entry, unknownField)
			if !validUserKey(v.key) {
				d.fail(mapErrorPos(n, entry), "proxy trusted key %q is invalid", v.key)
			}
			p.trusted = append(p.trusted, v.key)
		}
	}}
	var p proxies
	decodeBlock(d, all, &p, t, unknownField)
	o.TrustedProxies = p.trusted
}
