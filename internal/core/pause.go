package core

// This file holds messages back while a link moves from a stopping server to another one.

import "sync/atomic"

// clientPause keeps the clients of an account from being served.
type clientPause struct {
	resume atomic.Pointer[<-chan struct{}] // nil unless they are paused
}

// PauseClients keeps the account's clients from being served until resume is closed. Their input waits in the sockets.
func (a *Account) PauseClients(resume <-chan struct{}) { a.pause.resume.Store(&resume) }

// wait returns when the clients are not paused.
func (p *clientPause) wait() {
	for resume := p.resume.Load(); resume != nil; resume = p.resume.Load() {
		<-*resume
		p.resume.CompareAndSwap(resume, nil)
	}
}

// awaitClientsResume waits while c is a client of a paused account. It is called for each read.
func (c *Conn) awaitClientsResume() {
	if acc := c.Account(); acc != nil && c.Kind().IsClient() {
		acc.pause.wait()
	}
}

// HoldOutput makes the connection queue its output without writing it, until release is called.
func (c *Conn) HoldOutput() (release func()) {
	o := &c.outbound
	o.mu.Lock()
	o.claimFlushLocked()
	o.mu.Unlock()
	return func() { c.broker.Go("writer", c.startWriter) }
}
