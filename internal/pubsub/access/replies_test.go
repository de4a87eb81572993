package access

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

// Outdated permissions to answer are thrown away when there are many.
func TestRepliesAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r Replies
		rule := compile(t, Rules{Responses: &Responses{Expires: time.Second}}).Responses()
		for i := range 4 * maxReplies {
			r.Allow(fmt.Appendf(nil, "rep.%d", i), rule)
			if i%maxReplies == 0 {
				<-time.After(2 * time.Second)
			}
		}
		if n := len(r.allowed); n > 2*maxReplies {
			t.Errorf("%d permissions kept, most of them outdated", n)
		}
		if !r.Use(fmt.Appendf(nil, "rep.%d", 4*maxReplies-1)) {
			t.Error("the latest message cannot be answered")
		}
	})
}
