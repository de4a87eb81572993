package conformance

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strconv"
	"strings"
)

// replyID is the subscription id under which an outcome lists the responses to a request.
const replyID = "(reply)"

// subSpec describes a subscription in scenario.json.
type subSpec struct {
	ID             string      `json:"id"`
	Conn           string      `json:"conn"`
	Subject        string      `json:"subject"`
	Queue          string      `json:"queue"`
	Max            int         `json:"max"`
	Trace          bool        `json:"trace"`
	Respond        *string     `json:"respond"`
	RespondHeaders [][2]string `json:"respond_headers"`
	RespondCount   int         `json:"respond_count"`
	Pick           []string    `json:"pick"`
}

type unsubSpec struct {
	Sub string `json:"sub"`
	Max int    `json:"max"`
}

// pubSpec is a publish or a request.
type pubSpec struct {
	Conn       string      `json:"conn"`
	Subject    string      `json:"subject"`
	Reply      string      `json:"reply"`
	Headers    [][2]string `json:"headers"`
	RawHeaders string      `json:"raw_headers"`
	Data       string      `json:"data"`
	Size       int         `json:"size"`
	Count      int         `json:"count"`
	Pick       []string    `json:"pick"`
}

type rawSpec struct {
	Conn  string `json:"conn"`
	Send  string `json:"send"`
	Chunk int    `json:"chunk"`
}

// subscription holds what is needed to unsubscribe.
type subscription struct {
	client *client
	sid    string
}

// connect opens a connection of the scenario.
func (r *scenarioRun) connect(spec connSpec) error {
	for _, field := range []*string{&spec.User, &spec.Pass, &spec.Token, &spec.JWT, &spec.Seed, &spec.NKey} {
		*field = r.expandTemplate(*field)
	}
	c, err := r.dial(spec, r.inbox.add)
	if err != nil {
		return err
	}
	if replaced := r.conns[spec.ID]; replaced != nil {
		r.t.Cleanup(replaced.abort)
	}
	r.conns[spec.ID] = c
	info := c.serverInfo()
	r.normalizer.clients[clientKey{info.ServerName, info.ClientID}] = spec.ID
	if spec.Raw {
		c.send(r.expandTemplateFor(spec.Send, c))
	} else {
		r.logins[spec.loginName()] = spec
	}
	return nil
}

// dial connects to the server that spec names.
func (r *scenarioRun) dial(spec connSpec, report func(event)) (*client, error) {
	c := newClient(spec, report)
	if spec.TLS != "" {
		c.tls = r.certificates.clientConfig(spec.TLSCert)
	}
	return c, c.dial(r.server(spec.Server).variables["client"])
}

// refusalReason returns why a connection failed, without addresses.
func (r *scenarioRun) refusalReason(err error) string {
	if errors.Is(err, os.ErrDeadlineExceeded) {
		r.check(err)
	}
	if _, ok := errors.AsType[*net.OpError](err); ok || errors.Is(err, io.EOF) {
		return "no connection"
	}
	return err.Error()
}

func (r *scenarioRun) subscribe(spec subSpec) {
	c := r.conn(spec.Conn)
	sid := c.subscribe(r.expandTemplate(spec.Subject), spec.Queue, spec.Max, func(m *message) {
		if strings.Contains(m.subject, probeToken) {
			return
		}
		// Respond before recording the message, so that the flush at the end of the step also covers the response.
		if spec.Respond != nil && m.reply != "" {
			c.send(spec.responseOps(m))
		}
		r.inbox.add(event{kind: kindMessage, source: spec.ID, message: m, trace: spec.Trace, pick: spec.Pick})
	})
	r.subs[spec.ID] = subscription{c, sid}
	r.check(c.flush())
}

// responseOps returns the operations with which a subscription responds to m.
func (spec subSpec) responseOps(m *message) string {
	data := *spec.Respond
	if data == "$echo" {
		data = string(m.data)
	}
	return strings.Repeat(publishOp(m.reply, "", headerBlock(spec.RespondHeaders), data), max(1, spec.RespondCount))
}

func (r *scenarioRun) unsubscribe(spec unsubSpec) {
	sub, ok := r.subs[spec.Sub]
	if !ok {
		r.fatalf("no subscription %q", spec.Sub)
	}
	sub.client.send(unsubscribeOp(sub.sid, spec.Max))
}

func (r *scenarioRun) publish(spec pubSpec) {
	subject := r.expandTemplate(spec.Subject)
	reply := r.expandTemplate(spec.Reply)
	data := r.expandTemplate(spec.Data)
	if spec.Size > 0 {
		data = strings.Repeat("x", spec.Size)
	}
	header := cmp.Or(spec.RawHeaders, headerBlock(spec.Headers))
	var ops strings.Builder
	for i := range max(1, spec.Count) {
		number, payload := strconv.Itoa(i+1), data
		if spec.Count > 1 {
			payload = strings.ReplaceAll(data, "#", number)
		}
		ops.WriteString(publishOp(strings.ReplaceAll(subject, "#", number), reply, header, payload))
	}
	r.conn(spec.Conn).send(ops.String())
}

// request publishes a message with a unique reply subject. The reply subscription stays open, so that late responses
// are recorded too.
func (r *scenarioRun) request(spec pubSpec) {
	spec.Reply = r.newReplySubject()
	r.subscribe(subSpec{ID: replyID, Conn: spec.Conn, Subject: spec.Reply, Pick: spec.Pick})
	r.publish(spec)
}

// forgetLastRequest forgets the last request and its responses.
func (r *scenarioRun) forgetLastRequest() {
	sub := r.subs[replyID]
	sub.client.unsubscribe(sub.sid)
	r.check(sub.client.flush())
	r.inbox.dropEventsFrom(replyID)
}

// newReplySubject returns a unique reply subject. All have the same length, because recorded message sizes include it.
func (r *scenarioRun) newReplySubject() string {
	r.serial++
	return fmt.Sprintf("_INBOX.CONF%07d", r.serial)
}

func (r *scenarioRun) sendRaw(spec rawSpec) {
	c := r.conn(spec.Conn)
	c.sendInChunks(r.expandTemplateFor(spec.Send, c), spec.Chunk)
}

// flushAll makes PING round trips on all connections. Afterwards each server has read its clients' input, and the
// clients have read their pending messages.
func (r *scenarioRun) flushAll() {
	for _, id := range sortedKeys(r.conns) {
		if c := r.conns[id]; !c.spec.Raw {
			r.check(c.flush())
		}
	}
}
