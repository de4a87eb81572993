package leafnode

import (
	"encoding/json"

	"github.com/midge-nats/midge/core"
	"github.com/midge-nats/midge/protocol"
)

// requesters corrects the account in the request info that the other server sends. It
// belongs to the read loop.
type requesters struct {
	claimed   []byte // the last value that was corrected: it tends to repeat
	corrected string
}

// correctAccount replaces the account in a message's request info by the message's own, since a
// leafnode's operator could claim any. The other fields are kept. [L-30]
func (r *requesters) correctAccount(m *core.Msg) {
	if m.HdrLen == 0 || !protocol.HasIdentity(m.Header(), protocol.RequestInfoHeader) {
		return
	}
	claimed := protocol.HeaderValue(m.Header(), protocol.RequestInfoHeader)
	if r.corrected == "" || string(claimed) != string(r.claimed) {
		r.claimed, r.corrected = append(r.claimed[:0], claimed...), withAccount(claimed, m.Account)
	}
	m.SetRequestInfo(r.corrected)
}

// withAccount returns a value of the header with another account. A value that cannot
// be read is dropped.
func withAccount(claimed []byte, acc *core.Account) string {
	var info protocol.RequestInfo
	if json.Unmarshal(claimed, &info) != nil {
		info = protocol.RequestInfo{}
	}
	info.Account = acc.Name()
	if acc.IsSystem() { // where the API acts on the account of the last import, if one is named
		info.Service = ""
	}
	text, err := json.Marshal(&info)
	if err != nil { // a time that has no JSON form
		return withAccount(nil, acc)
	}
	return string(text)
}
