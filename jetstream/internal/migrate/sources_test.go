package migrate

import (
	"fmt"
	"testing"

	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/jetstream/natsstore"
	"github.com/midge-nats/midge/jetstream/store"
)

// A source resumes at the position that nats-server had reached, whichever form of key nats-server used for it. No
// message is sourced twice, and none is skipped.
func TestSourcesResumeWhereTheyWere(t *testing.T) {
	external := &api.ExternalStream{APIPrefix: "EU.API"}
	transforms := []api.SubjectTransform{{Source: "t.b", Destination: "x.b"}, {Source: "t.c", Destination: "x.c"}}
	for _, c := range []struct {
		headers []string
		noted   []natsstore.Source
		source  api.StreamSource
		want    uint64
	}{
		{[]string{"S 3", "S 5"}, nil, api.StreamSource{Name: "S"}, 5},
		{[]string{"S 3", "S 5"}, nil, api.StreamSource{Name: "T"}, 0},
		{[]string{"S 9 a >", "S 5 b >"}, nil, api.StreamSource{Name: "S", FilterSubject: "b"}, 5},
		{[]string{"S 3", "S 5 > > a AbCdEfGh"}, nil, api.StreamSource{Name: "S"}, 5},
		{[]string{"S 90 > > a AbCdEfGh", "S 5 > > a another1"}, nil, api.StreamSource{Name: "S"}, 5}, // the origin stream was recreated
		{[]string{"S 7 t.b\ft.c x.b\fx.c t.b AbCdEfGh"}, nil, api.StreamSource{Name: "S", SubjectTransforms: transforms}, 7},
		{[]string{"S:o21F4vhF 7 > > a AbCdEfGh", "S 4 > > a AbCdEfGh"}, nil, api.StreamSource{Name: "S", External: external}, 7},
		{[]string{"S:o21F4vhF 7 > > a AbCdEfGh", "S:another1 4 > > a AbCdEfGh"}, nil, api.StreamSource{Name: "S", External: external}, 7},
		{[]string{"S:another1 4 > > a AbCdEfGh"}, nil, api.StreamSource{Name: "S", External: external}, 0},
		{[]string{"S 7 t.c\ft.b x.c\fx.b t.b AbCdEfGh"}, nil, api.StreamSource{Name: "S", SubjectTransforms: transforms}, 7},
		{[]string{"S 7 t.c x.c t.c AbCdEfGh", "S 8 t.b x.b t.b AbCdEfGh"}, nil, api.StreamSource{Name: "S", SubjectTransforms: transforms}, 8},
		{nil, []natsstore.Source{{Name: "S > >", Seq: 8}}, api.StreamSource{Name: "S"}, 8},
		{[]string{"S 6 > > a AbCdEfGh"}, []natsstore.Source{{Name: "S > >", Seq: 8}}, api.StreamSource{Name: "S"}, 8},
		{[]string{"", "", "S 9 > > a AbCdEfGh"}, []natsstore.Source{{Name: "S > >", Seq: 8}}, api.StreamSource{Name: "S"}, 9},
	} {
		var p sourcePositions
		p.addFromNATSSourcesFile(&natsstore.Stream{Sources: c.noted, SourcesUntil: 3})
		for i, h := range c.headers {
			p.addFromMessage(&store.Record{Seq: uint64(i) + 1, Header: fmt.Appendf(nil, "NATS/1.0\r\nNats-Stream-Source: %s\r\n\r\n", h)})
		}
		if at := p.resumeState(&c.source).Delivered.Stream; at != c.want {
			t.Errorf("%q, %v: %+v resumes after %d, want %d", c.headers, c.noted, c.source, at, c.want)
		}
	}
}

// A position under a plain name is not that of an external source if it may be that of another stream with the same
// name.
func TestRestoredSourceLeavesItsNamesakesPosition(t *testing.T) {
	var p sourcePositions
	p.addFromMessage(&store.Record{Seq: 1, Header: []byte("NATS/1.0\r\nNats-Stream-Source: S 7 > > a AbCdEfGh\r\n\r\n")})
	external := &api.StreamSource{Name: "S", External: &api.ExternalStream{APIPrefix: "EU.API"}}
	for other, want := range map[*api.StreamSource]uint64{{Name: "S"}: 0, {Name: "S", FilterSubject: "b"}: 7, {Name: "T"}: 7} {
		if at := p.resumeRestored(external, []*api.StreamSource{other, external}).Delivered.Stream; at != want {
			t.Errorf("beside %+v it resumes after %d, want %d", other, at, want)
		}
	}
}
