package source

// This file decides when a mirror may serve the direct gets for its origin. [J-94]

import (
	"github.com/midge-nats/midge/internal/core"
)

// directGetLagLimit is the lag from which a mirror does not start to serve direct gets.
const directGetLagLimit = 10

// directGets is the state of a mirror that serves the direct gets for its origin.
type directGets struct {
	isStarted bool
	unwatch   func() // ends the notifications about the origin's subscriptions; may be nil
	subs      []*core.Subscription
}

// mayServeDirectGets reports whether the configuration lets the stream answer for its origin. A mirror that filters or
// transforms subjects has other messages.
func (src *Source) mayServeDirectGets() bool {
	c := src.stream.Config()
	isWhole := src.config.FilterSubject == "" && len(src.transforms) == 0 && c.SubjectTransform == nil
	return src.isMirror && c.MirrorDirect && isWhole && src.config.External == nil
}

// serveDirectGetsIfReady starts to serve once the mirror has all messages that existed when its consumer was created,
// so that it never reports an old message as not found.
func (src *Source) serveDirectGetsIfReady() {
	if src.initialBacklog == 0 && src.lag() < directGetLagLimit {
		src.startDirectGets()
	}
}

// serveDirectGetsIfCopied is called while the origin has not responded, so that the lag is unknown. It starts to serve
// if the mirror has the messages that existed when it first read the origin.
func (src *Source) serveDirectGetsIfCopied() {
	if src.identity != "" && src.seq >= src.firstOriginSeq {
		src.startDirectGets()
	}
	src.updateDirectGets()
}

func (src *Source) startDirectGets() {
	if src.direct.isStarted || !src.mayServeDirectGets() {
		return
	}
	src.stream.RequireCommit()
	// Start serving only after the stream has committed the messages stored so far.
	src.stream.AfterTurn(func(err error) {
		if err != nil || src.direct.isStarted || src.hasEnded {
			return
		}
		src.direct.isStarted = true
		src.direct.unwatch = src.stream.WatchDirectGetsOf(src.config.Name, src.updateDirectGets)
		src.updateDirectGets()
	})
}

// updateDirectGets subscribes or unsubscribes, because the origin may have gone away or returned.
func (src *Source) updateDirectGets() {
	if !src.direct.isStarted {
		return
	}
	defer src.unsubscribe(src.direct.subs) // afterwards, so that the interest has no gap
	var err error
	src.direct.subs, err = src.stream.ServeDirectGetsForOrigin(src.config.Name, src.identity)
	if err != nil {
		src.env.Log.Errorf("JetStream stream '%s > %s': %v", src.env.Account.Name(), src.env.Stream, err)
	}
}

func (src *Source) stopDirectGets() {
	if src.direct.unwatch != nil {
		src.direct.unwatch()
	}
	src.unsubscribe(src.direct.subs)
	src.direct = directGets{}
}

func (src *Source) unsubscribe(subs []*core.Subscription) {
	for _, sub := range subs {
		src.env.Account.RemoveHandler(sub)
	}
}
