package server

// reloadSentinelAndResolverTLS applies the reloaded default_sentinel and resolver_tls options.
func (s *Server) reloadSentinelAndResolverTLS(next *Options) {
	o := s.operators
	if o == nil {
		return
	}
	o.manager.SetSentinelJWT(next.DefaultSentinel)
	if o.manager.HasSource() && o.urlResolver != nil {
		o.urlResolver.SetTLS(next.ResolverTLS)
	}
}
