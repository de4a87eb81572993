package spans

import (
	"maps"
	"slices"

	"github.com/midge-nats/midge/trace"

	commonpb "go.opentelemetry.io/proto/slim/otlp/common/v1"
	resourcepb "go.opentelemetry.io/proto/slim/otlp/resource/v1"
	tracepb "go.opentelemetry.io/proto/slim/otlp/trace/v1"
)

// schemaURL identifies the version of the semantic conventions that spans follow. [O-29]
const schemaURL = "https://opentelemetry.io/schemas/1.44.0"

// maxResources limits the number of cached server resources, because an attacker can invent any number of servers.
const maxResources = 1024

// serverKey is the part of a server's information that its resource depends on.
type serverKey struct{ id, name, cluster, version string }

// resource is the OpenTelemetry resource that describes one server. All spans of a server share the same pointer, so
// that the sender can group spans by server.
type resource struct {
	resource *resourcepb.Resource
	scope    *commonpb.InstrumentationScope
}

func (r *resource) wrapSpans(made []*tracepb.Span) *tracepb.ResourceSpans {
	return &tracepb.ResourceSpans{
		Resource:   r.resource,
		SchemaUrl:  schemaURL,
		ScopeSpans: []*tracepb.ScopeSpans{{Scope: r.scope, SchemaUrl: schemaURL, Spans: made}},
	}
}

// resourceOf returns the resource of a server. [O-29]
func (k *Maker) resourceOf(s *trace.ServerInfo) *resource {
	key := serverKey{id: sanitizeText(s.ID), name: sanitizeText(s.Name), cluster: sanitizeText(s.Cluster), version: sanitizeText(s.Version)}
	if r := k.resources[key]; r != nil {
		return r
	}
	if k.resources == nil || len(k.resources) >= maxResources {
		k.resources = make(map[serverKey]*resource)
	}
	r := &resource{
		resource: &resourcepb.Resource{Attributes: k.resourceAttributes(s)},
		scope:    &commonpb.InstrumentationScope{Name: "github.com/midge-nats/midge", Version: k.Version},
	}
	k.resources[key] = r
	return r
}

// resourceAttributes returns the resource attributes of a server. Attributes configured by the operator may override
// the service name and the host name, but not the attributes that distinguish servers from each other.
func (k *Maker) resourceAttributes(s *trace.ServerInfo) []*commonpb.KeyValue {
	known := map[string]string{"host.name": k.Host, "service.name": k.serviceName(s)}
	maps.Copy(known, k.Attributes)
	if k.Service != "" {
		known["service.name"] = k.Service
	}
	known["service.instance.id"] = s.ID
	known["service.version"] = s.Version
	known["nats.server.name"] = s.Name
	a := attributes{}
	for _, key := range slices.Sorted(maps.Keys(known)) {
		a.addString(sanitizeText(key), known[key])
	}
	return a.list
}

// serviceName returns the default service.name of a server. All servers of a cluster use the cluster's name, which
// keeps service graphs readable. The server's id is never used, because it changes on every restart.
func (k *Maker) serviceName(s *trace.ServerInfo) string {
	switch {
	case s.Cluster != "" && s.Cluster != s.ID:
		return s.Cluster
	case s.Name != "" && s.Name != s.ID:
		return s.Name
	}
	return "nats"
}
