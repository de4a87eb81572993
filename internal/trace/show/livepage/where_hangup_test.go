package livepage

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/trace/show/tracepage"
)

// If a client disconnects after a wrong password, the handler returns at once without a response. The request still
// occupies its slot for failedLoginDelay, so the client cannot guess any faster.
func TestHangingUpDoesNotSpeedUpGuessing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		guesses := 0
		hangUp := func() {}
		s := System{Trace: func(context.Context, Login, string) (*tracepage.Report, error) {
			guesses++
			hangUp()
			return nil, ErrCredentials
		}}
		form := &formHandler{slots: make(chan struct{}, maxConcurrentForms), answer: s.writeTrace}
		ask := func(ctx context.Context) string {
			w := httptest.NewRecorder()
			form.ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodPost, "/", nil))
			return w.Body.String()
		}
		start := time.Now()
		for range 100 {
			ctx, cancel := context.WithCancel(t.Context())
			hangUp = cancel
			if body := ask(ctx); strings.Contains(body, ErrCredentials.Error()) {
				t.Fatal("the refusal was sent without delay")
			}
			cancel()
		}
		if waited := time.Since(start); guesses != maxConcurrentForms || waited != 0 {
			t.Fatalf("%d guesses were checked in %v, want %d at once", guesses, waited, maxConcurrentForms)
		}

		<-time.After(failedLoginDelay)
		synctest.Wait()
		hangUp, start = func() {}, time.Now()
		if body := ask(t.Context()); !strings.Contains(body, ErrCredentials.Error()) || time.Since(start) != failedLoginDelay {
			t.Errorf("after %v: %q, want the refusal after %v", time.Since(start), body, failedLoginDelay)
		}
	})
}
