package replica

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// Replicas are saved long before saveInterval has passed if their logs have grown large. A few more entries after that
// do not trigger another early save.
func TestReplicasAreSavedEarly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := startDurableTrio(t)
		stop := make(chan struct{})
		var saver sync.WaitGroup
		saver.Go(func() { x.registries[0].RunSaveLoop(stop) })
		rep := x.replicas[0]
		isSavedAfter := func(text string) bool {
			x.publish(text)
			<-time.After(time.Second)
			return rep.savedIndex.Load() == rep.stateMachine.Applied()
		}
		if isSavedAfter("first") {
			t.Error("one message has the replica saved")
		}
		b, large := x.brokers[0], make([]byte, 512<<10)
		for i := range earlySaveBytes / len(large) {
			b.client.PublishToUserSubject(b.account, []byte("s.x"), nil, nil, nil, large)
			x.publish(fmt.Sprint("behind large one ", i))
		}
		<-time.After(time.Second)
		if rep.savedIndex.Load() != rep.stateMachine.Applied() {
			t.Error("the replica is not saved after many bytes")
		}
		if isSavedAfter("one more") {
			t.Error("one more message has the replica saved again")
		}
		close(stop)
		saver.Wait()
		for i := range x.nodes {
			x.stop(i)
		}
	})
}
