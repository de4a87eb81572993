package proxy

import (
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/midge-nats/midge/internal/core"
)

// stage is a proxy on the server P. The test plays the servers A and B, and the client.
type stage struct {
	*Proxy

	mu        sync.Mutex // guards the fields below
	view      View
	absent    string
	attempts  []*Attempt // without the queries
	responses []string
}

func newStage(t *testing.T, view View) *stage {
	s := &stage{view: view}
	s.Proxy = New(Options{
		Server: "P", Run: 1, Limit: 3, Servers: func() []string { return []string{"A", "B"} },
		IsCongested: func(string) bool { return false },
		IsPresent: func(server string) (yes bool) {
			s.locked(func() { yes = server != "" && server != s.absent })
			return yes
		},
		DeadlineFor: func(string, time.Duration) int64 { return 0 },
		Send: func(_ *core.Publisher, _ string, a *Attempt) bool {
			if a.Try > 0 {
				s.locked(func() { s.attempts = append(s.attempts, a) })
			}
			return true
		},
	})
	t.Cleanup(s.Close)
	return s
}

func (s *stage) locked(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func (s *stage) View() (v View) {
	s.locked(func() { v = s.view })
	return v
}

func (s *stage) GuessExecutor(*View) string           { return "" }
func (s *stage) IsHopeless(*View, time.Duration) bool { return false }

func (s *stage) Respond(_ *core.Publisher, r *Result) {
	s.locked(func() { s.responses = append(s.responses, string(r.Body)) })
}

func (s *stage) GiveUp(p *core.Publisher, _ *GivenUp) {
	s.Respond(p, &Result{Body: []byte("given up")})
}

func (s *stage) Refuse(p *core.Publisher) { s.Respond(p, &Result{Body: []byte("refused")}) }

// volunteer replies to the query for the first request.
func (s *stage) volunteer(server string, run uint64, rank Rank) {
	s.HandleResult(nil, &Result{Ticket: ticket(1, 1, 0, 0), From: server, FromRun: run, Outcome: Refused, Rank: rank})
}

// reply ends an attempt of the first request.
func (s *stage) reply(server string, run, try uint64, outcome Outcome, body string) {
	s.HandleResult(nil, &Result{Ticket: ticket(1, 1, try, 0), From: server, FromRun: run, Outcome: outcome, Body: []byte(body)})
}

func (s *stage) setView(v View) { s.locked(func() { s.view = v }) }

var (
	replicated   = View{MetaIndex: 1, StreamID: "1", IsLive: true, Group: "G", Servers: []string{"A", "B"}}
	unreplicated = View{MetaIndex: 1, StreamID: "1", IsLive: true, Servers: []string{"A"}}
	scaledUp     = View{MetaIndex: 2, StreamID: "1", IsLive: true, Group: "G", Servers: []string{"A", "B"}}
	recreated    = View{MetaIndex: 3, StreamID: "2", PreviousID: "1", IsLive: true, Group: "H", Servers: []string{"A", "B"}}
)

// In each case, the first attempt has gone to run 10 of A.
func TestProxy(t *testing.T) {
	for name, tt := range map[string]struct {
		kind      Kind
		view      View
		play      func(s *stage)
		wantTries uint64
		want      []string
	}{
		"an earlier attempt's error is no response": {Change, replicated, func(s *stage) {
			s.volunteer("B", 20, Responsible+1)
			s.reply("A", 10, 1, Failed, "early")
			s.reply("B", 20, 2, Succeeded, "late")
		}, 2, []string{"late"}},
		"an earlier attempt's success is": {Change, replicated, func(s *stage) {
			s.volunteer("B", 20, Responsible+1)
			s.reply("A", 10, 1, Succeeded, "early")
			s.reply("B", 20, 2, Succeeded, "late")
		}, 2, []string{"early"}},
		"no error while an attempt is under way": {Change, replicated, func(s *stage) {
			s.volunteer("B", 20, Responsible+1)
			s.reply("B", 20, 2, Unavailable, "unavailable")
		}, 2, nil},
		"nor to a delete": {Delete, replicated, func(s *stage) {
			s.volunteer("B", 20, Responsible+1)
			s.reply("B", 20, 2, Unavailable, "unavailable")
		}, 2, nil},
		"nor to a delete whose server is gone": {Delete, replicated, func(s *stage) {
			s.locked(func() { s.absent = "A" })
		}, 1, nil},
		"nor to one whose executor has withheld its error": {Delete, replicated, func(s *stage) {
			s.volunteer("B", 20, Responsible+1)
			s.reply("A", 10, 1, Unavailable, "")
			s.reply("B", 20, 2, Unavailable, "unavailable")
		}, 2, nil},
		"unless the attempt has been refused": {Delete, replicated, func(s *stage) {
			s.volunteer("B", 20, Responsible+1)
			s.reply("A", 10, 1, Refused, "")
			s.reply("B", 20, 2, Unavailable, "unavailable")
		}, 2, []string{"unavailable"}},
		"or its stream has been deleted": {Delete, replicated, func(s *stage) {
			s.setView(View{MetaIndex: 2, StreamID: "1", DeletedBy: "other"})
			s.volunteer("B", 20, Responsible+1)
			s.reply("B", 20, 2, Unavailable, "not found")
		}, 2, []string{"not found"}},
		"an attempt that only asks for a placement prevents no error": {Create, View{}, func(s *stage) {
			s.locked(func() { s.absent = "A" })
		}, 1, []string{"given up"}},
		"one that creates the stream does": {Create, View{}, func(s *stage) {
			s.HandleResult(nil, &Result{Ticket: ticket(1, 1, 1, 0), From: "A", FromRun: 10, Outcome: Refused, View: View{Servers: []string{"A"}}})
			s.volunteer("A", 10, Responsible)
			s.locked(func() { s.absent = "A" })
		}, 2, nil},
		"a stand-in does not replace a slow leader": {Read, replicated, func(s *stage) {
			s.volunteer("B", 20, StandIn)
			time.Sleep(2 * maxSearch)
			s.reply("A", 10, 1, Succeeded, "slow")
		}, 1, []string{"slow"}},
		"a restarted server gets no change that it may have made": {Change, unreplicated, func(s *stage) {
			time.Sleep(2 * checkInterval)
			s.reply("A", 11, 1, Refused, "")
			s.volunteer("A", 11, Responsible)
		}, 1, []string{"given up"}},
		"but one that it cannot have made": {Change, unreplicated, func(s *stage) {
			s.reply("A", 11, 1, Refused, "")
			s.volunteer("A", 11, Responsible)
			s.reply("A", 11, 2, Succeeded, "done")
		}, 2, []string{"done"}},
		"a slow change that gives its stream a Raft group gets its response": {Change, unreplicated, func(s *stage) {
			s.setView(scaledUp)
			time.Sleep(2 * maxSettleWait)
			s.reply("A", 10, 1, Succeeded, "scaled")
		}, 1, []string{"scaled"}},
		"one that has waited behind it is sent again": {Change, unreplicated, func(s *stage) {
			s.setView(scaledUp)
			time.Sleep(maxSettleWait + busyCheckInterval)
			s.reply("A", 10, 1, Refused, "")
			s.volunteer("A", 10, Responsible)
			s.reply("A", 10, 2, Succeeded, "done")
		}, 2, []string{"done"}},
		"but not if its server is gone": {Change, unreplicated, func(s *stage) {
			s.setView(scaledUp)
			s.locked(func() { s.absent = "A" })
		}, 1, []string{"given up"}},
		"a fresh delete turns to the newer stream": {Delete, replicated, func(s *stage) {
			s.setView(recreated)
			s.reply("A", 10, 1, Refused, "")
			s.volunteer("B", 20, Responsible)
			s.reply("B", 20, 2, Succeeded, "deleted")
		}, 2, []string{"deleted"}},
		"an old one does not": {Delete, replicated, func(s *stage) {
			time.Sleep(maxAdoptionWait)
			s.setView(recreated)
			s.reply("A", 10, 1, Refused, "")
			s.volunteer("B", 20, Responsible)
		}, 1, []string{"given up"}},
		"a delete does not follow its own deletion of a stream that the view lacked": {Delete, View{}, func(s *stage) {
			s.setView(View{MetaIndex: 2, StreamID: "1", DeletedBy: ID{1, 1}.String()})
			s.volunteer("B", 20, Responsible+1)
			s.reply("B", 20, 2, Unavailable, "not found")
			s.reply("A", 10, 1, Succeeded, "deleted")
		}, 1, []string{"deleted"}},
		"nor does it turn to that stream's successor": {Delete, View{}, func(s *stage) {
			v := recreated
			v.DeletedBy = ID{1, 1}.String()
			s.setView(v)
			s.volunteer("B", 20, Responsible+1)
		}, 1, []string{"given up"}},
		"a create that may have run does not follow a deletion": {Create, View{}, func(s *stage) {
			s.setView(View{MetaIndex: 2, StreamID: "1"})
			s.reply("A", 10, 1, Interrupted, "")
			s.volunteer("B", 20, Responsible)
		}, 1, []string{"given up"}},
		"but it follows a withdrawal": {Create, View{}, func(s *stage) {
			s.setView(View{MetaIndex: 2, StreamID: "1", IsWithdrawn: true})
			s.reply("A", 10, 1, Interrupted, "")
			s.volunteer("B", 20, Responsible)
			s.reply("B", 20, 2, Succeeded, "created")
		}, 2, []string{"created"}},
		"a long change gets its response while its executor replies": {Change, replicated, func(s *stage) {
			for range 3 * maxWait / time.Second {
				time.Sleep(time.Second)
				s.volunteer("A", 10, Responsible)
			}
			s.reply("A", 10, 1, Succeeded, "purged")
		}, 1, []string{"purged"}},
		"the search for an executor ends": {Read, replicated, func(s *stage) {
			s.locked(func() { s.absent = "A" })
		}, 1, []string{"given up"}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newStage(t, tt.view)
				s.Submit(nil, &Request{Kind: tt.kind}, s)
				s.volunteer("A", 10, Responsible)
				tt.play(s)
				time.Sleep(maxSearch + time.Second)
				s.locked(func() {
					if tries := s.attempts[len(s.attempts)-1].Try; tries != tt.wantTries || !slices.Equal(s.responses, tt.want) {
						t.Errorf("responses %q after %d attempts, want %q after %d", s.responses, tries, tt.want, tt.wantTries)
					}
				})
			})
		})
	}
}

// [J-128]
func TestFullProxyRefusesAllRequests(t *testing.T) {
	s := newStage(t, replicated)
	for _, want := range []int{0, 0, 0, 4, 0} {
		if n := s.Submit(nil, new(Request), s); n != want {
			t.Errorf("%d requests are refused, want %d", n, want)
		}
	}
	s.locked(func() {
		if !slices.Equal(s.responses, slices.Repeat([]string{"refused"}, 4)) {
			t.Errorf("the responses are %q, want four refusals", s.responses)
		}
	})
}

// Changes that are under way get their own responses. The refusals behind them are reported together. [J-128]
func TestFullProxyKeepsChangesUnderWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStage(t, replicated)
		submit := func(want int) {
			t.Helper()
			if n := s.Submit(nil, &Request{Kind: Change}, s); n != want {
				t.Errorf("%d refusals are reported, want %d", n, want)
			}
		}
		submit(0)
		s.volunteer("A", 10, Responsible)
		s.reply("A", 10, 1, Succeeded, "first")
		s.rememberLeader("G", "A")
		for _, want := range []int{0, 0, 0, 1, 0} {
			submit(want)
		}
		time.Sleep(checkInterval)
		submit(2)
		s.HandleResult(nil, &Result{Ticket: ticket(1, 2, 1, 0), From: "A", FromRun: 10, Body: []byte("second"), Outcome: Succeeded})
		s.locked(func() {
			if want := []string{"first", "refused", "refused", "refused", "second"}; !slices.Equal(s.responses, want) {
				t.Errorf("the responses are %q, want %q", s.responses, want)
			}
		})
	})
}

func TestExecutor(t *testing.T) {
	var sent []Outcome
	e := &Executor{Server: "A", Run: 10, Send: func(_ *core.Publisher, _ string, r *Result) { sent = append(sent, r.Outcome) }}
	attempt := func(seq, try, floor uint64) *Attempt {
		return &Attempt{Ticket: ticket(1, seq, try, floor), Request: Request{Kind: Change}, ToRun: 10, After: seq - 1}
	}
	expect := func(what string, got, want bool, replies ...Outcome) {
		t.Helper()
		if got != want || !slices.Equal(sent, replies) {
			t.Errorf("%s: %t with the replies %v, want %t with %v", what, got, sent, want, replies)
		}
		sent = nil
	}
	expect("for an earlier run", e.Accept(nil, &Attempt{Ticket: ticket(1, 1, 1, 1), ToRun: 9}), false, Refused)
	expect("new", e.Accept(nil, attempt(1, 2, 1)), true)
	expect("while it runs", e.Accept(nil, attempt(1, 3, 1)), false)
	expect("the next request", e.Accept(nil, attempt(2, 1, 1)), true)
	e.Finish(nil, attempt(1, 2, 1), &Result{Outcome: Refused})
	expect("due after a refusal", e.IsDue(attempt(2, 1, 1)), false, Refused)
	expect("refused before", e.Accept(nil, attempt(1, 2, 1)), false, Refused)
	expect("an earlier attempt", e.Accept(nil, attempt(1, 1, 1)), false)
	expect("a later attempt", e.Accept(nil, attempt(1, 3, 1)), true)
	e.Finish(nil, attempt(1, 3, 1), &Result{Outcome: Succeeded})
	expect("due after a success", e.IsDue(attempt(2, 1, 1)), true, Succeeded)
	expect("after a success", e.Accept(nil, attempt(1, 4, 1)), false, Succeeded)
	expect("with a higher floor", e.Accept(nil, attempt(3, 1, 3)), true)
	expect("below the floor", e.Accept(nil, attempt(1, 5, 1)) || e.IsDue(attempt(2, 1, 1)), false)
}
