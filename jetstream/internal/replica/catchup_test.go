package replica

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// No publish waits for a tick while a returning replica fetches a snapshot from the leader. The stream has gaps, so for
// each part the leader must pause until its entries are committed. The test detects a stall by the synctest clock,
// which advances only when all goroutines are blocked.
func TestCatchingUpStallsNoPublish(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := (&trio{t: t, responses: make(chan string, 100), perSubject: 1}).startAndBootstrap()
		<-time.After(10 * time.Second) // all replicas have joined
		x.stop(2)
		<-time.After(2 * time.Second) // until the leader no longer keeps log entries for the stopped server
		b, large := x.brokers[0], make([]byte, 128<<10)
		var last uint64
		for i := range 100 {
			b.client.PublishToUserSubject(b.account, fmt.Append(nil, "s.", i), nil, nil, nil, large)
			last = x.publish(fmt.Sprint("replaced by the next ", i))
		}
		if err := x.replicas[0].Save(); err != nil {
			t.Fatal(err)
		}

		x.start(2)
		returned, begun := x.brokers[2].stream.Messages, make(chan struct{})
		noteBegun := sync.OnceFunc(func() { close(begun) })
		x.setDropFilter(func(string) bool {
			if returned.State().LastSeq > 0 {
				noteBegun()
			}
			return false
		})
		if _, err := x.replicas[2].RestartGroup(); err != nil {
			t.Fatal(err)
		}
		<-begun
		for i, began := 0, time.Now(); i < 2000 && returned.State().LastSeq < last; i++ {
			x.publish(fmt.Sprint("meanwhile ", i))
			if time.Since(began) > 0 {
				t.Errorf("publish %d has waited %v", i, time.Since(began))
				break
			}
		}
		<-time.After(10 * time.Second)
		if returned.State().LastSeq != b.stream.Messages.State().LastSeq {
			t.Errorf("the replica has come to message %d of %d", returned.State().LastSeq, b.stream.Messages.State().LastSeq)
		}
		for i := range x.nodes {
			x.stop(i)
		}
	})
}
