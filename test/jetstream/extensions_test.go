package jetstream_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/jetstream/api"
)

// requestText returns the response to an API request, which asks for midge's own members if extensions is set.
func (s *jsCluster) requestText(nc *nats.Conn, subject, body string, extensions bool) (text string) {
	s.t.Helper()
	request := &nats.Msg{Subject: api.Prefix + subject, Data: []byte(body)}
	if extensions {
		request.Header = nats.Header{api.ExtensionsHeader: {"true"}}
	}
	s.await("a response to "+subject, func() error {
		m, err := nc.RequestMsg(request, clientTimeout)
		if err == nil {
			text = string(m.Data)
		}
		return err
	})
	return text
}

// requestWithExtensions is like request, but asks for midge's own members.
func (s *jsCluster) requestWithExtensions(nc *nats.Conn, subject string) *apiResponse {
	s.t.Helper()
	a := new(apiResponse)
	check(s.t, json.Unmarshal([]byte(s.requestText(nc, subject, "", true)), a))
	return a
}

// While a stream lacks a replica, each response that describes it says why only on request, whichever server the client
// is connected to and whichever responds. [J-151] [JC-14]
func TestDetailIsSentOnRequest(t *testing.T) {
	harness.Simulate(t, func(t *testing.T) {
		s := startCluster(t, 4, 0) // among three or five, the absent server would be a replica already [JC-153]
		s.awaitMetaSize(4)
		s.stop(3)
		const (
			stream   = `{"name":"S","num_replicas":4}`
			consumer = `{"stream_name":"S","config":{"durable_name":"C"}}`
		)
		s.await("a stream on three of four", func() error {
			_, err := s.clients[0].CreateStream(t.Context(), jetstream.StreamConfig{Name: "S", Replicas: 4})
			return err
		})
		s.awaitDetail(s.conns[0], "S", "N4: the server is offline")
		for _, c := range [][2]string{
			{"STREAM.INFO.S", ""}, {"STREAM.LIST", ""}, {"STREAM.UPDATE.S", stream}, {"STREAM.CREATE.S", stream},
			{"CONSUMER.CREATE.S.C", consumer}, {"CONSUMER.INFO.S.C", ""}, {"CONSUMER.LIST.S", ""}, {"CONSUMER.RESET.S.C", ""},
		} {
			for _, nc := range s.conns[:2] {
				for _, asked := range []bool{false, true} {
					text := s.requestText(nc, c[0], c[1], asked)
					if !strings.Contains(text, `"desired":`) || strings.Contains(text, `"detail":`) != asked {
						t.Errorf("%s, extensions %v: %s", c[0], asked, text)
					}
				}
			}
		}
		if d := s.readJszStreams(s.servers[indexOf(s.request(s.conns[0], "STREAM.INFO.S", "").Cluster.Leader)])[0].Cluster.Desired; d == nil ||
			d.Status.Detail == "" {
			t.Errorf("/jsz has %+v", d)
		}
	})
}

func (s *jsCluster) readJszStreams(srv harness.Server) []*api.StreamDetail {
	var page api.Jsz
	harness.GetJSON(s.t, srv, "/jsz?acc=A&streams=true", &page)
	return page.Details[0].Streams
}
