package core

import "github.com/midge-nats/midge/protocol"

// SetSandbox puts the broker into a sandbox. Call it before the first connection is created.
func (b *Broker) SetSandbox(s Sandbox) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.sandbox = s
	for acc := range b.Accounts() {
		acc.SetSelector(acc.selector())
	}
}

// Sandbox returns the broker's sandbox, or nil for an ordinary server.
func (b *Broker) Sandbox() Sandbox { return b.sandbox }

// SetValveFunc sets the function that makes the valve of each connection. Call it before the first connection is
// created.
func (b *Broker) SetValveFunc(fn func(c *Conn) Valve) { b.newValve = fn }

// Valve returns the connection's valve, or nil on an ordinary server.
func (c *Conn) Valve() Valve { return c.valve }

// offerDeliveryToSandbox calls Sandbox.InterceptDelivery, unless the client of sub would not get m anyway.
func (p *Publisher) offerDeliveryToSandbox(sub *Subscription, m *Msg, subject []byte) (done bool, refusal string) {
	if sub.closed.Load() || p.isSenderWithNoEcho(sub.conn, m) {
		return false, ""
	}
	return p.broker.sandbox.InterceptDelivery(p, sub, m, subject)
}

// InjectNoRespondersFault lets the sandbox inject a fault into the "no responders" status of a request. sub is the
// subscription that would get the status. If the result is true, the caller must not send the status. [B-6]
func (p *Publisher) InjectNoRespondersFault(sub *Subscription, request *Msg) bool {
	if p.broker.sandbox == nil {
		return false
	}
	m := p.PushFrame()
	if m == nil {
		return false
	}
	defer p.PopFrame()
	m.Account = request.Account
	m.From = KindAccount
	m.Subject = request.Reply
	m.SetContent(protocol.AppendNoResponders(nil, request.Subject), nil)
	done, refusal := p.offerDeliveryToSandbox(sub, m, m.Subject)
	if refusal != "" {
		p.countRefusedDelivery(m, refusal, sub.conn)
	}
	return done
}

// DeliverTo delivers m to the client's subscription sub alone, and counts the drop if that fails. m is a copy of a
// message that Sandbox.InterceptDelivery has kept from sub, and isImported is the result of IsImported for the
// original.
func (p *Publisher) DeliverTo(sub *Subscription, m *Msg, isImported bool) {
	m.crossedAccount = isImported
	if refused := p.deliver(sub, m); refused != "" {
		p.countRefusedByClient(m, refused, sub)
	}
	p.removeExhaustedSubs()
}
