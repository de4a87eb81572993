package jetstream

import (
	"reflect"
	"testing"

	"github.com/midge-nats/midge/jetstream/api"
)

// The record of a purge names only a client of the stream's own account. [I-3] [I-22]
func TestDescribeRequester(t *testing.T) {
	for info, want := range map[string]*api.RemovalRequester{
		`{"acc":"A","kind":"Client","name":"ops","user":"alice","host":"10.0.0.1"}`: {Kind: "Client", Name: "ops", User: "alice"},
		`{"acc":"A","kind":"Client","user":"UABC","name_tag":"alice","jwt":"x"}`:    {Kind: "Client", User: "alice"},
		`{"acc":"B","svc":"A","kind":"Client","name":"ops","user":"bob"}`:           {OtherAccount: true},
		`{"acc":"A"}`: nil,
		``:            nil,
	} {
		r := request{accountName: "A", clientInfo: []byte(info)}
		if got := r.describeRequester(); !reflect.DeepEqual(got, want) {
			t.Errorf("%s gives %+v, want %+v", info, got, want)
		}
	}
}
