package leafnode

import (
	"encoding/json"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/protocol"
)

// requestInfoCorrector replaces the account that the other server claims in a message's request info header with the
// account that the message arrived in. Only the read loop may use it.
type requestInfoCorrector struct {
	claimed   []byte // the last header value received, cached because it tends to repeat
	corrected string // the claimed header value with its account replaced
}

// correctAccount replaces the account in a message's request info header with the account that the message arrived
// in, because whoever runs a leafnode could claim any account. The other fields of the header are kept. [L-30]
func (r *requestInfoCorrector) correctAccount(m *core.Msg) {
	if m.HdrLen == 0 || !protocol.HasIdentity(m.Header(), protocol.RequestInfoHeader) {
		return
	}
	claimed := protocol.HeaderValue(m.Header(), protocol.RequestInfoHeader)
	if r.corrected == "" || string(claimed) != string(r.claimed) {
		r.claimed, r.corrected = append(r.claimed[:0], claimed...), requestInfoWithAccount(claimed, m.Account)
	}
	m.SetRequestInfo(r.corrected)
}

// requestInfoWithAccount returns a copy of a request info header value in which the account is replaced by acc. If the
// value cannot be parsed, the result holds only the account.
func requestInfoWithAccount(claimed []byte, acc *core.Account) string {
	var info protocol.RequestInfo
	if json.Unmarshal(claimed, &info) != nil {
		info = protocol.RequestInfo{}
	}
	info.Account = acc.Name()
	// In the system account, the JetStream API acts on the account in the Service field if that is set, so clear that
	// field too.
	if acc.IsSystem() {
		info.Service = ""
	}
	text, err := json.Marshal(&info)
	// Marshal fails for a time that JSON cannot represent. Discard the claimed fields in that case.
	if err != nil {
		return requestInfoWithAccount(nil, acc)
	}
	return string(text)
}
