package rpc

import (
	"sync"

	"github.com/midge-nats/midge/internal/core"
)

// Channel is a kind of message that is sent at once, without the outbox and without JSON.
type Channel string

// The channels. Their values end the subjects of their messages.
const (
	Attempts Channel = ".ATTEMPT"
	Results  Channel = ".RESULT"
)

// channelSubjects caches the subjects of channels, by channelAddress.
type channelSubjects struct{ sync.Map }

type channelAddress struct {
	server  string
	channel Channel
}

func (cs *channelSubjects) lookUp(to channelAddress) []byte {
	subject, found := cs.Load(to)
	if !found {
		subject = []byte(subjectOf(to.server, string(to.channel)))
		cs.Store(to, subject)
	}
	return subject.([]byte)
}

// Listen calls handle with each message that another server sends on a channel. It must not block, and may retain the
// message. Listen must not be called concurrently with Open or Close.
func (ep *Endpoint) Listen(c Channel, handle func(from *core.Publisher, message []byte) error) error {
	return ep.subscribe(subjectOf(ep.opt.Server, string(c)), handle)
}

// SendOn sends a message to another server, and reports whether that server listens on the channel. The message is
// flushed with the batch of p, which the calling goroutine must own, or at once if p is nil.
func (ep *Endpoint) SendOn(p *core.Publisher, server string, c Channel, message []byte) bool {
	own := ep.opt.Broker.BorrowPublisher()
	defer ep.opt.Broker.ReturnPublisher(own)
	own.DelegateFlush(p)
	return own.PublishWithIntent(core.IntentServer, ep.opt.System, ep.subjects.lookUp(channelAddress{server, c}), nil, nil, message)
}
