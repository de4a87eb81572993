package proxy

import (
	"encoding/binary"
	"errors"
	"time"

	"github.com/midge-nats/midge/jetstream/internal/rpc"
	"github.com/midge-nats/midge/jetstream/store"
)

// A message is a sequence of fields. Numbers and flags are varints, and texts have their length in front. A decoder
// ignores what follows the last field, so a later version can append more.

// ErrMalformed is returned for a message that cannot be decoded.
var ErrMalformed = errors.New("malformed message of an API proxy")

type encoder []byte

func (e *encoder) putNumbers(list ...uint64) {
	for _, n := range list {
		*e = binary.AppendUvarint(*e, n)
	}
}

func (e *encoder) putFlags(list ...bool) {
	for _, isSet := range list {
		*e = append(*e, 0)
		if isSet {
			(*e)[len(*e)-1] = 1
		}
	}
}

func putTexts[T string | []byte](e *encoder, list ...T) {
	for _, text := range list {
		e.putNumbers(uint64(len(text)))
		*e = append(*e, text...)
	}
}

func (e *encoder) putTicket(t *Ticket) { e.putNumbers(t.Run, t.Seq, t.Try, t.Floor) }

func (e *encoder) putView(v *View) {
	e.putNumbers(v.MetaIndex)
	e.putFlags(v.IsLive, v.IsWithdrawn)
	putTexts(e, v.StreamID, v.PreviousID, v.DeletedBy, v.Group)
	e.putNumbers(uint64(len(v.Servers)))
	putTexts(e, v.Servers...)
}

type decoder struct{ store.Varints }

func (d *decoder) readFlag() bool { return d.Byte() != 0 }

func (d *decoder) readText() string { return string(d.readBytes()) }

// readBytes returns nil for an empty text. The result aliases the message.
func (d *decoder) readBytes() []byte {
	if n := d.Count(1); n > 0 {
		return d.Bytes(n)[:n:n]
	}
	return nil
}

func (d *decoder) readTicket() Ticket {
	return Ticket{ID: ID{Run: d.Uint(), Seq: d.Uint()}, Try: d.Uint(), Floor: d.Uint()}
}

func (d *decoder) readView() (v View) {
	v.MetaIndex = d.Uint()
	v.IsLive = d.readFlag()
	v.IsWithdrawn = d.readFlag()
	v.StreamID = d.readText()
	v.PreviousID = d.readText()
	v.DeletedBy = d.readText()
	v.Group = d.readText()
	for range d.Count(1) {
		v.Servers = append(v.Servers, d.readText())
	}
	return v
}

// fieldBytes is enough for the fields of most messages, apart from the request or response itself.
const fieldBytes = 256

// Encode returns the attempt as a message.
func (a *Attempt) Encode() []byte {
	e := make(encoder, 0, fieldBytes+len(a.Header)+len(a.Payload)+len(a.ClientInfo))
	e.putTicket(&a.Ticket)
	e.putView(&a.View)
	e.putNumbers(uint64(a.Kind), a.ToRun, a.After, uint64(a.Waited))
	e.putFlags(a.MayRepeat)
	putTexts(&e, a.From, a.Account, a.Owner, a.Stream, a.Subject, a.Reply)
	putTexts(&e, a.Header, a.Payload, a.ClientInfo)
	e.putNumbers(uint64(a.Deadline))
	return e
}

// ParseAttempt is the inverse of Attempt.Encode. The result aliases b.
func ParseAttempt(b []byte) (*Attempt, error) {
	d := decoder{store.Varints{Rest: b}}
	a := &Attempt{Ticket: d.readTicket(), View: d.readView()}
	a.Kind = Kind(d.Byte())
	a.ToRun = d.Uint()
	a.After = d.Uint()
	a.Waited = time.Duration(d.Uint())
	a.MayRepeat = d.readFlag()
	a.From = d.readText()
	a.Account = d.readText()
	a.Owner = d.readText()
	a.Stream = d.readText()
	a.Subject, a.Reply = d.readText(), d.readText()
	a.Header = d.readBytes()
	a.Payload = d.readBytes()
	a.ClientInfo = d.readBytes()
	if len(d.Rest) > 0 {
		a.Deadline = int64(d.Uint())
	}
	if d.Bad || a.Kind > Delete {
		return nil, ErrMalformed
	}
	// All requests of a proxy about one stream count as those of one caller, so that they can share the stream's turns.
	a.Caller = rpc.CallerNamed(a.From + " " + a.Owner + " " + a.Stream)
	return a, nil
}

// Encode returns the result as a message.
func (r *Result) Encode() []byte {
	e := make(encoder, 0, fieldBytes+len(r.Header)+len(r.Body))
	e.putTicket(&r.Ticket)
	e.putView(&r.View)
	e.putNumbers(uint64(r.Outcome), r.FromRun, uint64(r.Rank), r.Position.Stream, uint64(r.Position.Created), r.Position.Index)
	putTexts(&e, r.From)
	putTexts(&e, r.Header, r.Body)
	e.putNumbers(r.Position.NextSeq)
	return e
}

// ParseResult is the inverse of Result.Encode. The result aliases b.
func ParseResult(b []byte) (*Result, error) {
	d := decoder{store.Varints{Rest: b}}
	r := &Result{Ticket: d.readTicket(), View: d.readView()}
	r.Outcome = Outcome(d.Byte())
	r.FromRun = d.Uint()
	r.Rank = Rank(d.Uint())
	r.Position.Stream = d.Uint()
	r.Position.Created = int64(d.Uint())
	r.Position.Index = d.Uint()
	r.From = d.readText()
	r.Header = d.readBytes()
	r.Body = d.readBytes()
	if len(d.Rest) > 0 { // 0.7.0 sends none
		r.Position.NextSeq = d.Uint()
	}
	if d.Bad || r.Outcome > Interrupted {
		return nil, ErrMalformed
	}
	return r, nil
}

// Encode returns the record in the form in which it is part of a log entry.
func (rec *Record) Encode() []byte {
	var e encoder
	e.putTicket(&rec.Ticket)
	e.putFlags(rec.Done)
	e.putNumbers(rec.Result)
	return e
}

// ParseRecord is the inverse of Record.Encode.
func ParseRecord(b []byte) (*Record, error) {
	d := decoder{store.Varints{Rest: b}}
	rec := &Record{Ticket: d.readTicket(), Done: d.readFlag(), Result: d.Uint()}
	if d.Bad {
		return nil, ErrMalformed
	}
	return rec, nil
}
