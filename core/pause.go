package core

// This file holds messages back while a link moves from a stopping server to another one.

// PauseClients keeps the account's clients from being served until resume is closed. Their input waits in the sockets.
func (a *Account) PauseClients(resume <-chan struct{}) { a.clientsResume.Store(&resume) }

// awaitClientsResume waits while c is a client of a paused account. It is called for each read.
func (c *Conn) awaitClientsResume() {
	acc := c.Account()
	if acc == nil {
		return
	}
	for resume := acc.clientsResume.Load(); resume != nil && c.Kind().IsClient(); resume = acc.clientsResume.Load() {
		<-*resume
		acc.clientsResume.CompareAndSwap(resume, nil)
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
