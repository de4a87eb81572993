package event

import (
	"encoding/binary"
	"slices"
	"time"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/jetstream/store"
)

// Codec reads or writes saved records as varints. One function describes a record for both directions, so the two
// cannot differ. Other releases read and write these records too, so their fields must not change. [I-91]
//
// Writing only reads the record, which other goroutines may be reading too.
type Codec struct {
	store.Varints // the input, if IsReading is set
	IsReading     bool
	Output        []byte

	Epoch  int64 // times are relative to this one
	Latest int64 // of the times that have been read

	clients []*core.ClientIdentity          // those that have been read
	numbers map[*core.ClientIdentity]uint64 // of those that have been written, from 1
}

// NewReader returns a Codec that reads text. The zero Codec writes.
func NewReader(text []byte) *Codec {
	return &Codec{Varints: store.Varints{Rest: text}, IsReading: true}
}

// Fields reads or writes what the arguments point to. An int64 is a time in Unix nanoseconds, or 0.
func (c *Codec) Fields(pointers ...any) {
	for _, p := range pointers {
		switch p := p.(type) {
		case *uint64:
			Number(c, p)
		case *int:
			Number(c, p)
		case *time.Duration:
			Number(c, p)
		case *bool:
			Enum(c, p, false, true)
		case *string:
			transfer(c, p, (*store.Varints).Text, store.AppendText)
		case *store.SeqSpan:
			transfer(c, p, (*store.Varints).Span, store.AppendSpan)
		case *int64:
			c.nanos(p)
		case *time.Time:
			c.date(p)
		case **core.ClientIdentity:
			c.client(p)
		default:
			panic("event: a field of this type cannot be saved")
		}
	}
}

func transfer[T any](c *Codec, p *T, read func(*store.Varints) T, write func([]byte, T) []byte) {
	if c.IsReading {
		*p = read(&c.Varints)
	} else {
		c.Output = write(c.Output, *p)
	}
}

// Number reads or writes a number that is seldom negative.
func Number[T ~uint16 | ~uint32 | ~uint64 | ~int | ~int64](c *Codec, p *T) {
	n := uint64(*p)
	transfer(c, &n, (*store.Varints).Uint, binary.AppendUvarint)
	if c.IsReading {
		*p = T(n)
	}
}

// Offset reads or writes a number as its difference from base.
func (c *Codec) Offset(p *int64, base int64) {
	d := *p - base
	transfer(c, &d, (*store.Varints).Int, binary.AppendVarint)
	if c.IsReading {
		*p = base + d
	}
}

// bounded is like Number for a number from 0 to limit.
func (c *Codec) bounded(n, limit int) int {
	Number(c, &n)
	if n < 0 || n > limit {
		c.Bad = true
		return 0
	}
	return n
}

// Enum reads or writes one of the values, as its index.
func Enum[T comparable](c *Codec, p *T, values ...T) {
	i := c.bounded(slices.Index(values, *p), len(values)-1)
	if c.IsReading {
		*p = values[i]
	}
}

// List reads or writes a list of at most limit items.
func List[T any](c *Codec, list *[]T, limit int, item func(*T)) {
	n := c.bounded(len(*list), limit)
	if c.IsReading && n > 0 {
		*list = make([]T, n)
	}
	for i := range n {
		item(&(*list)[i])
	}
}

func (c *Codec) nanos(p *int64) {
	var n uint64
	if *p != 0 {
		n = uint64(*p-c.Epoch)<<1 | 1
	}
	Number(c, &n)
	if c.IsReading && n != 0 {
		*p = c.Epoch + int64(n)>>1
		c.Latest = max(c.Latest, *p)
	}
}

func (c *Codec) date(p *time.Time) {
	var nanos int64
	if !p.IsZero() {
		nanos = p.UnixNano()
	}
	c.nanos(&nanos)
	if c.IsReading && nanos != 0 {
		*p = time.Unix(0, nanos).UTC()
	}
}

// client reads or writes a client's number, and the first time its names. The id of its connection means nothing to
// another process, so it is left out.
func (c *Codec) client(p **core.ClientIdentity) {
	n, numKnown := c.numbers[*p], max(len(c.clients), len(c.numbers))
	if n == 0 && IsNamed(*p) {
		if c.numbers == nil {
			c.numbers = make(map[*core.ClientIdentity]uint64)
		}
		n = uint64(numKnown + 1)
		c.numbers[*p] = n
	}
	i := c.bounded(int(n), numKnown+1)
	if c.IsReading && i > numKnown {
		c.clients = append(c.clients, new(core.ClientIdentity))
	}
	if c.IsReading && i > 0 {
		*p = c.clients[i-1]
	}
	if i > numKnown {
		c.Fields(&(*p).Name, &(*p).User, &(*p).Server)
	}
}
