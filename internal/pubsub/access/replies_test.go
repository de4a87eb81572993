package access

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

// Expired permissions to respond are removed once many reply subjects are being tracked.
func TestRepliesAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r ReplyPermissions
		rule := compile(t, Rules{Responses: &Responses{Expires: time.Second}}).Responses()
		for i := range 4 * replySweepThreshold {
			r.Allow(fmt.Appendf(nil, "rep.%d", i), rule)
			if i%replySweepThreshold == 0 {
				<-time.After(2 * time.Second)
			}
		}
		if n := len(r.allowed); n > 2*replySweepThreshold {
			t.Errorf("%d permissions kept, most of them outdated", n)
		}
		if !r.ConsumePermission(fmt.Appendf(nil, "rep.%d", 4*replySweepThreshold-1)) {
			t.Error("a response to the latest message is not allowed")
		}
	})
}
