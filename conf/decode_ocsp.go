package conf

import (
	"strings"
	"time"
)

// Error formats for unknown keys in the OCSP blocks. They begin with the same text as nats-server's errors.
const (
	unknownOCSPKey      unknownKeyFormat = "error parsing ocsp config: unsupported field %q"
	unknownOCSPPeerKey  unknownKeyFormat = "error parsing tls peer config, unknown field [%q]"
	unknownOCSPCacheKey unknownKeyFormat = "error parsing OCSP peer cache config, unknown field [%q]"
)

// decodeBoolOrMap decodes an option whose value is a boolean or a map. It passes a boolean to setBool, and decodes a
// map with the decoders in the fields argument.
func decodeBoolOrMap[T any](d *decoder, f *field, to *T, setBool func(bool), fields optionDecoders[T], unknown unknownKeyFormat) {
	switch v := f.Node.Value.(type) {
	case bool:
		setBool(v)
	case *tree:
		decodeBlock(d, fields, to, v, unknown)
	default:
		d.fail(f.Pos, "%s should be true, false or a map, got %s", f.Key, typeName(v))
	}
}

// decodeOCSPPeer decodes the ocsp_peer option of a tls block. As in nats-server, a negative duration selects the
// default. [V-1]
func decodeOCSPPeer(d *decoder, t *tlsEntry, f *field) {
	type P = OCSPPeer
	p := &P{ClockSkew: DefaultOCSPClockSkew}
	decodeBoolOrMap(d, f, p, func(on bool) { p.Verify = on }, optionDecoders[P]{
		"verify":                           boolOption(func(p *P) *bool { return &p.Verify }),
		"ca_timeout":                       secondsOption(func(p *P) *float64 { return &p.Timeout }),
		"allowed_clockskew":                secondsOption(func(p *P) *float64 { return &p.ClockSkew }),
		"cache_ttl_when_next_update_unset": secondsOption(func(p *P) *float64 { return &p.TTLUnsetNextUpdate }),
		"warn_only":                        boolOption(func(p *P) *bool { return &p.WarnOnly }),
		"unknown_is_good":                  boolOption(func(p *P) *bool { return &p.UnknownIsGood }),
		"allow_when_ca_unreachable":        boolOption(func(p *P) *bool { return &p.AllowWhenCAUnreachable }),
	}, unknownOCSPPeerKey)
	if p.ClockSkew < 0 {
		p.ClockSkew = DefaultOCSPClockSkew
	}
	if m, ok := f.Node.Value.(*tree); ok && !hasField(m, "verify") {
		d.reportOptionHasNoEffect(f, "it checks nothing without verify: true in its map")
	}
	t.OCSPPeer = p
}

func hasField(t *tree, key string) bool {
	for _, f := range t.EffectiveFields() {
		if strings.EqualFold(f.Key, key) {
			return true
		}
	}
	return false
}

// decodeOCSPCache decodes ocsp_cache. [V-5]
func decodeOCSPCache(d *decoder, o *Options, f *field) {
	type C = OCSPResponseCacheConfig
	c := &C{Type: OCSPCacheLocal}
	set := func(on bool) {
		if !on {
			c.Type = OCSPCacheNone
		}
	}
	decodeBoolOrMap(d, f, c, set, optionDecoders[C]{
		"type": func(d *decoder, c *C, f *field) {
			stringOption(func(c *C) *string { return &c.Type })(d, c, f)
			c.Type = strings.ToLower(c.Type)
			if c.Type != OCSPCacheLocal && c.Type != OCSPCacheNone {
				d.fail(f.Pos, "error parsing OCSP peer cache config, unknown type [%s]: use local or none", c.Type)
			}
		},
		"local_store":      stringOption(func(c *C) *string { return &c.LocalStore }),
		"preserve_revoked": boolOption(func(c *C) *bool { return &c.PreserveRevoked }),
		"save_interval":    secondsOption(func(c *C) *float64 { return &c.SaveInterval }),
	}, unknownOCSPCacheKey)
	o.OCSPCacheConfig = c
}

// decodeOCSP decodes the ocsp option, which configures OCSP stapling. [V-10]
func decodeOCSP(d *decoder, o *Options, f *field) {
	c := new(OCSPConfig)
	set := func(on bool) {
		if !on {
			c.Mode = OCSPModeNever
		}
	}
	decodeBoolOrMap(d, f, c, set, optionDecoders[OCSPConfig]{
		"mode": decodeOCSPMode, "url": decodeOCSPResponders, "urls": decodeOCSPResponders, "allowed_clockskew": decodeStapleClockSkew,
	}, unknownOCSPKey)
	o.OCSPConfig = c
}

func decodeStapleClockSkew(d *decoder, c *OCSPConfig, f *field) {
	var seconds float64
	secondsOption(func(s *float64) *float64 { return s })(d, &seconds, f)
	c.ClockSkew = new(time.Duration(seconds * float64(time.Second)))
	if err := checkStapleClockSkew(c.ClockSkew); err != nil {
		d.fail(f.Pos, "%v", err)
	}
}

func decodeOCSPMode(d *decoder, c *OCSPConfig, f *field) {
	modes := map[string]OCSPMode{"auto": OCSPModeAuto, "always": OCSPModeAlways, "must": OCSPModeMust, "never": OCSPModeNever}
	name, ok := typedValue[string](d, f)
	if !ok {
		return
	}
	c.Mode, ok = modes[strings.ToLower(name)]
	if !ok {
		d.fail(f.Pos, "error parsing ocsp config: unsupported ocsp mode %q: use auto, always, must or never", name)
	}
}

func decodeOCSPResponders(d *decoder, c *OCSPConfig, f *field) {
	for _, w := range d.stringsWithPos(f) {
		if err := checkResponderURL(w.text); err != nil {
			d.fail(w.pos, "%v", err)
		}
		c.OverrideURLs = append(c.OverrideURLs, w.text)
	}
}
