package server

// reloadSentinelAndResolverTLS applies the reloaded default_sentinel and resolver_tls options.
func (s *Server) reloadSentinelAndResolverTLS(next *Options) {
	o := s.operators
	if o == nil {
		return
	}
	o.manager.SetSentinel(next.DefaultSentinel)
	if o.manager.IsOpen() && o.urlResolver != nil {
		o.urlResolver.SetTLS(next.ResolverTLS)
	}
}
