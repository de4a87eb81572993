package simulation

import (
	"errors"
	"fmt"
	"reflect"
	"testing"
)

func TestSeedDecidesThePlan(t *testing.T) {
	if !reflect.DeepEqual(newPlan(1), newPlan(1)) || reflect.DeepEqual(newPlan(1).rounds, newPlan(2).rounds) {
		t.Error("want equal plans for equal seeds only")
	}
}

// Each history is legal up to its last operation, which the check must name.
func TestModelsRefuseWrongResponses(t *testing.T) {
	type operation struct {
		request
		result
	}
	op := func(a action, token string, r result) operation { return operation{request{a, token}, r} }
	lost := result{isUnknown: true}
	for name, tt := range map[string]struct {
		kind       streamKind
		operations []operation
	}{
		"deleted stream is back":    {shortLived, []operation{op(deleteStream, "", result{}), op(streamInfo, "", result{token: firstToken})}},
		"stream is gone":            {shortLived, []operation{op(createStream, "a", result{token: "a", isDuringFault: true})}},
		"stream has lost a message": {shortLived, []operation{op(publish, "a", result{seq: 1}), op(streamInfo, "", result{token: firstToken})}},
		"consumer outlives a stream": {
			shortLived, []operation{
				op(createConsumer, "c", result{token: "c"}), op(deleteStream, "", result{}),
				op(createStream, "a", result{token: "a"}), op(consumerInfo, "", result{token: "c"}),
			},
		},
		"served stream is withdrawn": {
			shortLived, []operation{
				op(deleteStream, "", result{}), op(createStream, "a", lost), op(publish, "m", result{seq: 1}), op(streamInfo, "", result{code: streamNotFound}),
			},
		},
		"lost delete acts twice": {
			withConsumer, []operation{
				op(deleteConsumer, "", lost), op(createConsumer, "a", result{token: "a"}),
				op(createConsumer, "b", result{token: "b"}), op(createConsumer, "c", result{token: "c"}),
			},
		},
		"message is lost": {messageLog, []operation{op(publish, "a", result{seq: 1}), op(readAll, "", result{})}},
		"gap hides a message": {
			messageLog, []operation{op(skipSequences, "", lost), op(publish, "a", result{seq: 1}), op(readAll, "", result{messages: gapToken + " "})},
		},
		"gap has no cause": {messageLog, []operation{op(readAll, "", result{messages: gapToken + " "})}},
		"second gap has no cause": {
			shortLived, []operation{op(skipSequences, "", lost), op(publish, "a", result{seq: 5}), op(publish, "b", result{seq: 9})},
		},
		"sequence is used twice":  {messageLog, []operation{op(publish, "a", result{seq: 1}), op(publish, "b", result{seq: 1})}},
		"id is stored twice":      {messageLog, []operation{op(publishWithID, "a", result{seq: 1}), op(publishWithID, "a", result{seq: 2})}},
		"lost publish acts twice": {messageLog, []operation{op(publish, "a", lost), op(readAll, "", result{messages: "a a "})}},
	} {
		t.Run(name, func(t *testing.T) {
			h := newRound(&world{plan: newPlan(0), story: new(story)}, 0).streams[tt.kind]
			for _, o := range tt.operations {
				if err := h.check(); err != nil {
					t.Fatalf("before %v: %v", o.request, err)
				}
				h.record("n1", o.request, true, func() (any, certainty, string) {
					if o.isUnknown {
						return o.result, unknown, "timeout"
					}
					return o.result, definite, o.result.String()
				})
			}
			v, ok := errors.AsType[*violation](h.check())
			if last := tt.operations[len(tt.operations)-1]; !ok || v.unexplained.Input != last.request {
				t.Errorf("got %v, want a violation by %v", h.check(), last.request)
			}
		})
	}
}

// The last responses show which of many changes without a response have taken effect. The check must reach a verdict
// either way.
func TestManyChangesWithoutResponse(t *testing.T) {
	for consumer, isLegal := range map[string]bool{"c2": true, "unsent": false} {
		h := newRound(&world{plan: newPlan(0), story: new(story)}, 0).streams[shortLived]
		add := func(a action, token string, r result, c certainty) {
			r.isUnknown, r.isDuringFault = c == unknown, a != consumerInfo
			h.record("n1", request{a, token}, c == unknown, func() (any, certainty, string) { return r, c, "" })
		}
		for i := range maxOpenChanges / 2 {
			add(createStream, fmt.Sprint("s", i), result{}, unknown)
			add(createConsumer, fmt.Sprint("c", i), result{}, unknown)
		}
		for seq := range uint64(30) {
			add(publish, "m", result{seq: seq + 1}, definite)
		}
		add(deleteStream, "", result{}, definite)
		add(consumerInfo, "", result{token: consumer}, definite)
		err := h.check()
		if _, isViolation := errors.AsType[*violation](err); (err == nil) != isLegal || isViolation == isLegal {
			t.Errorf("consumer %s: got %v", consumer, err)
		}
	}
}
