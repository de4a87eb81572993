package monitor

import (
	"slices"

	"github.com/midge-nats/midge/internal/core"
)

// MappingsInfo holds the destinations of an account's subject mappings, keyed by source subject.
type MappingsInfo map[string][]MapDestInfo

// MapDestInfo is one destination of a mapping.
type MapDestInfo struct {
	Subject string `json:"subject"`
	Weight  int    `json:"weight"` // percentage of the messages
	Cluster string `json:"cluster,omitempty"`
}

// ExportInfo is one export of an account.
type ExportInfo struct {
	Subject      string       `json:"subject"`
	Type         string       `json:"type"`
	ResponseType string       `json:"response_type,omitempty"`
	Approved     []string     `json:"approved_accounts,omitempty"` // the accounts that may import it
	AllowTrace   bool         `json:"allow_trace,omitempty"`
	Latency      *LatencyInfo `json:"service_latency,omitempty"`
}

// LatencyInfo describes the latency measurements of a service.
type LatencyInfo struct {
	Sampling any    `json:"sampling"` // a percentage, or "headers" if request headers turn measuring on
	Results  string `json:"results"`  // subject on which the measurements are published
}

func latencyInfo(l *core.LatencyConfig) *LatencyInfo {
	switch {
	case l == nil:
		return nil
	case l.Sampling == 0:
		return &LatencyInfo{Sampling: "headers", Results: l.Subject}
	}
	return &LatencyInfo{Sampling: l.Sampling, Results: l.Subject}
}

// ImportInfo describes one stream or service import of an account.
type ImportInfo struct {
	Subject      string       `json:"subject"`                 // the subject in the exporting account
	Account      string       `json:"account"`                 // the exporting account
	To           string       `json:"to,omitempty"`            // same as LocalSubject; set only for a service import
	LocalSubject string       `json:"local_subject,omitempty"` // the subject in the importing account
	Type         string       `json:"type"`
	Share        bool         `json:"share"` // requests carry the requester's connection details
	AllowTrace   bool         `json:"allow_trace,omitempty"`
	Invalid      bool         `json:"invalid"`  // always false; for compatibility with nats-server
	Tracking     bool         `json:"tracking"` // always false; for compatibility with nats-server
	Latency      *LatencyInfo `json:"latency,omitempty"`
}

// The types of exports and imports.
const (
	streamType  = "stream"
	serviceType = "service"
)

func mappingsInfo(acc *core.Account) MappingsInfo {
	m := make(MappingsInfo)
	for _, r := range acc.Mappings().List() {
		for _, d := range r.Dests {
			m[r.Source] = append(m[r.Source], MapDestInfo{Subject: d.Subject, Weight: d.Percent, Cluster: d.Cluster})
		}
	}
	return m
}

// listExports returns the configured exports of an account. For the system account it adds the services that the server
// itself offers there. [accounts.md 11]
func (m *Monitor) listExports(acc *core.Account) []*core.Export {
	if acc != m.SystemAccount() {
		return acc.Exports()
	}
	builtIn := []*core.Export{
		{Subject: "$SYS.REQ.ACCOUNT.*.CONNZ", IsService: true, Response: core.ResponseStream},
		{Subject: "$SYS.REQ.ACCOUNT.*.STATZ", IsService: true, Response: core.ResponseStream},
		{Subject: "$SYS.REQ.USER.*.INFO", IsService: true},
		{Subject: "$SYS.DEBUG.SUBSCRIBERS", IsService: true},
	}
	if m.Streams() != nil {
		builtIn = append(builtIn, &core.Export{Subject: "$JS.API.>", IsService: true})
	}
	list := slices.Clone(acc.Exports())
	for _, b := range builtIn {
		if !slices.ContainsFunc(list, func(e *core.Export) bool { return e.IsService && e.Subject == b.Subject }) {
			list = append(list, b)
		}
	}
	return list
}

func exportsInfo(exports []*core.Export) []ExportInfo {
	var list []ExportInfo
	for _, e := range exports {
		x := ExportInfo{Subject: e.Subject, Type: streamType, Approved: e.ApprovedAccounts, AllowTrace: e.AllowTrace}
		if e.IsService {
			x.Type = serviceType
			x.ResponseType = e.Response.String()
			x.Latency = latencyInfo(e.Latency)
		}
		list = append(list, x)
	}
	return list
}

func importsInfo(acc *core.Account) []ImportInfo {
	var list []ImportInfo
	for _, im := range acc.StreamImports() {
		list = append(list, ImportInfo{
			Subject: im.Subject, Account: im.From.Name(), LocalSubject: im.Local, Type: streamType, AllowTrace: im.AllowTrace,
		})
	}
	for _, im := range acc.ServiceImports() {
		list = append(list, ImportInfo{
			Subject: im.Subject, Account: im.From.Name(), To: im.Local, LocalSubject: im.Local, Type: serviceType, Share: im.Share,
			Latency: latencyInfo(im.Export.Latency),
		})
	}
	return list
}
