package core

// ClosedCopy returns a stand-in for the closed connection c, with which a peer can still publish as c's user. The
// copy has the identity, grant and limits of c. It leaves out the subscriptions, buffers and caches, because a
// client can make those large. The broker does not list it.
func (c *Conn) ClosedCopy(peer Peer) *Conn {
	d := &Conn{id: c.id, peer: peer, broker: c.broker, startTime: c.startTime, nc: c.Transport()}
	d.mqtt, _ = peer.(MQTTPeer)
	d.lastRead.Store(c.lastRead.Load())
	d.lastActivity.Store(c.lastActivity.Load())
	d.kind.Store(c.kind.Load())
	d.closeReason.Store(c.closeReason.Load())
	d.grant.Store(c.grant.Load())
	d.name.Store(c.name.Load())
	d.connect.Store(c.connect.Load())
	d.logPrefix.Store(c.logPrefix.Load())
	d.SetInputLimits(c.maxPayload.Load(), int(c.maxControlLine.Load()))
	d.outbound.flags = outClosed
	d.hasLeftFlows = true
	d.publisher.init(c.broker, d, c.Kind())
	return d
}
