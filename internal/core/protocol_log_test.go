package core

import (
	"testing"
)

// Messages of the server itself are in the log only if that is configured. [C-14]
func TestInternalPublishesAreLogged(t *testing.T) {
	b := newBench(t)
	p := b.broker.NewPublisher(KindSystem)
	for _, internal := range []bool{false, true} {
		b.broker.SetProtocolLog(&ProtocolLog{Internal: internal, MaxBytes: 3})
		p.PublishInternal(b.broker.Account("$SYS"), []byte("$SYS.news"), nil, nil, []byte("hello"))
		p.EndBatch()
		for _, want := range []string{"SYSTEM - <<- [PUB $SYS.news  5]", `SYSTEM - <<- MSG_PAYLOAD: ["hel..."]`} {
			has := b.log.Has(want)
			if has != internal {
				t.Errorf("asked for: %v, but line %s there: %v", internal, want, has)
			}
		}
	}
}
