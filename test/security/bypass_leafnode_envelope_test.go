package security_test

import (
	"encoding/base64"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// A leafnode hides no message from subscribers by calling it a publish that is repeated for its stream.
func TestLeafnodeHidesNoMessageFromSubscribers(t *testing.T) {
	t.Parallel()
	const tagRepeat = 14
	servers := harness.Cluster{ListsAll: true}.Start(t, harness.StartEmbedded, 2, func(i int) string {
		return `server_name: s` + string(rune('0'+i)) + `, jetstream { store_dir: "` + t.TempDir() + `" }, leafnodes { listen: "127.0.0.1:-1" }
			authorization { users: [{user: all, password: pw}, {user: u, password: pw, permissions: {publish: "pub.>"}}] }`
	})
	heard := harness.Subscribe(t, connectAs(t, servers[0], "all"), "pub.a")
	w := harness.OpenLeaf(t, servers[0])
	w.Send(t, `CONNECT {"user":"u","pass":"pw","name":"x","midge_envelopes":true}|`)
	w.SendBytes(t, []byte("LMSG pub.a | q $_M:"+base64.RawURLEncoding.EncodeToString([]byte{tagRepeat, 1, 1})+" 1\r\nx\r\n"))
	harness.Expect(t, heard, "pub.a", "x")
}
