package core

// This file publishes the messages that the server itself generates.

// PublishInternal publishes a message that the server generated, with the account itself (KindAccount) as the sender.
// The subject is treated as chosen by a user (IntentUserSubject). PublishInternal does not retain the slices. Handlers
// that receive the message may publish on p during the call.
func (p *Publisher) PublishInternal(acc *Account, subject, reply, header, payload []byte) bool {
	return p.PublishInternalWithIntent(IntentUserSubject, acc, subject, reply, header, payload)
}

// PublishInternalWithIntent is like PublishInternal, but the caller chooses the PublishIntent, which determines the
// reserved subjects that the message may reach.
func (p *Publisher) PublishInternalWithIntent(intent PublishIntent, acc *Account, subject, reply, header, payload []byte) bool {
	return p.publishInternal(KindAccount, intent, acc, subject, reply, nil, header, payload)
}

// PublishToUserSubject publishes a message that the server generated, with the publisher's own Kind as the sender. The
// subject is treated as chosen by a user (IntentUserSubject). If the deliver argument is not nil, subscribers see it as
// the message's subject. PublishToUserSubject does not retain the slices. Handlers that receive the message may publish
// on p during the call.
func (p *Publisher) PublishToUserSubject(acc *Account, subject, reply, deliver, header, payload []byte) bool {
	return p.publishInternal(p.kind, IntentUserSubject, acc, subject, reply, deliver, header, payload)
}

// PublishWithIntent publishes a message that the server generated, with the publisher's own Kind as the sender. The
// intent determines which reserved subjects the message may reach. See also PublishToUserSubject.
func (p *Publisher) PublishWithIntent(intent PublishIntent, acc *Account, subject, reply, header, payload []byte) bool {
	return p.publishInternal(p.kind, intent, acc, subject, reply, nil, header, payload)
}

// PublishForStream is like PublishToUserSubject, for a stream's output. The intent is the result of IntentOfStream.
func (p *Publisher) PublishForStream(intent PublishIntent, acc *Account, subject, reply, deliver, header, payload []byte) bool {
	return p.publishInternal(p.kind, intent, acc, subject, reply, deliver, header, payload)
}

// RespondForStream sends a stream's response to the message that p is delivering to the stream's handler. The
// stream counts as the sender. If p did, the response could not go back over p's route or gateway, or to a client
// without echo.
func (p *Publisher) RespondForStream(intent PublishIntent, acc *Account, reply, header, payload []byte) {
	responder := p.broker.BorrowPublisher()
	responder.DelegateFlush(p)
	responder.PublishForStream(intent, acc, reply, nil, nil, header, payload)
	p.broker.ReturnPublisher(responder)
}

func (p *Publisher) publishInternal(from Kind, intent PublishIntent, acc *Account, subject, reply, deliver, header, payload []byte) bool {
	m := p.PushFrame()
	if m == nil {
		return false
	}
	m.From = from
	m.Account = acc
	m.Subject = subject
	m.Reply = reply
	m.DeliverSubject = deliver
	m.intent = intent
	m.SetContent(header, payload)
	p.logInternalMsg(m)
	delivered := p.Publish(m)
	p.PopFrame()
	return delivered
}
