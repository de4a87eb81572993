package monitor

// OCSPCacheInfo holds the statistics of the OCSP response cache that the ocsp_peer option uses. [V-5]
type OCSPCacheInfo struct {
	Type      string `json:"cache_type,omitempty"`
	Hits      int64  `json:"cache_hits,omitempty"`
	Misses    int64  `json:"cache_misses,omitempty"`
	Responses int64  `json:"cached_responses,omitempty"`         // number of cached responses
	Revokes   int64  `json:"cached_revoked_responses,omitempty"` // cached responses with status "revoked"
	Goods     int64  `json:"cached_good_responses,omitempty"`    // cached responses with status "good"
	Unknowns  int64  `json:"cached_unknown_responses,omitempty"` // cached responses with status "unknown"
}
