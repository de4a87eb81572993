package conf

import (
	"time"
)

var websocketFields optionDecoders[WebsocketOpts]

func init() {
	type W = WebsocketOpts
	websocketFields = optionDecoders[W]{
		"listen":            func(d *decoder, w *W, f *field) { d.decodeAddress(f, &w.Host, &w.Port) },
		"port":              portOption(func(w *W) *int { return &w.Port }),
		"host":              stringOption(func(w *W) *string { return &w.Host }),
		"advertise":         stringOption(func(w *W) *string { return &w.Advertise }),
		"no_tls":            boolOption(func(w *W) *bool { return &w.NoTLS }),
		"tls":               tlsOption(func(w *W) tlsOptionFields { return tlsOptionFields{&w.TLSConfig, &w.TLSTimeout, &w.TLSBlock} }, &tlsFields),
		"same_origin":       boolOption(func(w *W) *bool { return &w.SameOrigin }),
		"allowed_origins":   stringListOption(func(w *W) *[]string { return &w.AllowedOrigins }),
		"handshake_timeout": warnIfNegative(negativeHandshakeTimeout, durationOrSecondsOption(func(w *W) *time.Duration { return &w.HandshakeTimeout })),
		"compression":       boolOption(func(w *W) *bool { return &w.Compression }),
		"authorization": func(d *decoder, w *W, f *field) {
			if a := d.decodeAuthorization(f, websocketMQTTAuthFields); a != nil {
				w.Username = a.user
				w.Password = a.password
				w.Token = a.token
				w.AuthTimeout = a.timeout
			}
		},
		"jwt_cookie":    stringOption(func(w *W) *string { return &w.JWTCookie }),
		"user_cookie":   stringOption(func(w *W) *string { return &w.UserCookie }),
		"pass_cookie":   stringOption(func(w *W) *string { return &w.PassCookie }),
		"token_cookie":  stringOption(func(w *W) *string { return &w.TokenCookie }),
		"no_auth_user":  stringOption(func(w *W) *string { return &w.NoAuthUser }),
		"headers":       func(d *decoder, w *W, f *field) { w.Headers = d.stringMap(f) },
		"ping_interval": warnIfNegative(negativePingInterval, durationOption(func(w *W) *time.Duration { return &w.PingInterval })),
	}
	for name, others := range map[string][]string{
		"host": {"net"}, "compression": {"compress"}, "authorization": {"authentication"},
		"allowed_origins": {"allow_origin", "allow_origins", "allowed_origin", "origin", "origins"},
	} {
		websocketFields.addAliases(name, others...)
	}
}
