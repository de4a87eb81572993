package server

import "github.com/midge-nats/midge/internal/pubsub/subject"

// apiMappings returns the mappings of the JetStream API that an account has before its own: those of this
// server's domain and, if the account has no JetStream here, the one to its default_js_domain. [J-122]
func apiMappings(opts *Options, account string, hasJetStream bool) []subject.Mapping {
	list := domainMappings(opts, account)
	domain := opts.JsAccDefaultDomain[account]
	if domain == "" || domain == opts.JetStreamDomain || opts.JetStream && hasJetStream || account == opts.SystemAccount {
		return list
	}
	return append(list, subject.Mapping{Source: "$JS.API.>", Dests: []subject.MappingDest{{Subject: "$JS." + domain + ".API.>", Percent: 100}}})
}

// configuredAPIMappings is apiMappings for an account of the configuration.
func (s *Server) configuredAPIMappings(opts *Options, account string) []subject.Mapping {
	return apiMappings(opts, account, s.jetStreamLimits(opts, account) != nil)
}
