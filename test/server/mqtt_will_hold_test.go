package server_test

// This file tests wills that have to wait for a stalled link.

import (
	"testing"
	"time"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// The stall lasts longer than a will waits for answers. The wills must not be queued in the link meanwhile.
func TestWillIsHeldDuringALongStall(t *testing.T) {
	t.Parallel()
	hub := harness.StartEmbedded(t, hubListener+jetStreamBlock(t, "domain: hub")+listener(""))
	leaf, cable := startLeafBehindCable(t, hub.LeafAddr())
	logs := []*statusLog{newStatusLog(t, hub, persistent5("stored")), newStatusLog(t, hub, clean5("live"))}
	awaitInterest(t, leaf, hub)
	moved, lost := announcers("moved")[:2], announcers("lost")[0]
	conns := []*harness.Device{moved[0].connect(t, leaf), moved[1].connect(t, leaf), lost.connect(t, leaf)}
	nc := harness.Connect(t, leaf)
	local, err := nc.SubscribeSync("status.*")
	check(t, "error", err, nil)
	check(t, "error", nc.Flush(), nil)
	cable.StallOnText("")
	for _, d := range conns {
		d.CloseAbruptly()
	}
	for _, a := range moved {
		a.connect(t, hub)
	}
	if m, err := local.NextMsg(6 * time.Second); err == nil {
		t.Errorf("the will on %s was published during the stall", m.Subject)
	}
	cable.EndStall()
	for _, log := range logs {
		check(t, "the lost device", log.await(lost.will.Topic, 2), "[online offline]")
	}
	leaf.Stop(t)
	connect(t, hub, clean5("")).Publish("status/end", "x", 1)
	for _, log := range logs {
		log.await("status/end", 1)
		for _, a := range moved {
			check(t, a.will.Topic, log.await(a.will.Topic, 2), "[online online]")
		}
	}
}

// A server that has the streams is not the one that is cut off, even if nobody answers it.
func TestStalledLeafDoesNotHoldTheWillsOfItsHub(t *testing.T) {
	t.Parallel()
	hub := harness.StartEmbedded(t, hubListener+jetStreamBlock(t, "domain: hub")+listener(""))
	leaf, cable := startLeafBehindCable(t, hub.LeafAddr())
	log, lost := newStatusLog(t, hub, persistent5("stored")), announcers("lost")[0]
	announcers("edge")[0].connect(t, leaf)
	d := lost.connect(t, hub)
	cable.StallOnText("")
	defer cable.EndStall()
	d.CloseAbruptly()
	check(t, "the lost device", log.await(lost.will.Topic, 2), "[online offline]")
}
