package core

// This file finds what differs between the old and the new imports of an account, and retires the old ones.

import (
	"sync/atomic"
	"time"

	"github.com/midge-nats/midge/internal/pubsub/subject"
)

// importKey has all that decides what an import does.
type importKey struct {
	from           *Account
	subject, local string
	transform      string // local does not show the order of the wildcards
	allowTrace     bool

	// Only service imports have these.
	share             bool
	export            string
	response          ResponseType
	responseThreshold time.Duration
	latency           LatencyConfig
}

// retirement is the state of an import that a change has removed. Its subscriptions stay until their replacements are
// added, and a publisher may have matched one before that. Until then it carries what its successors do, so that
// narrowing or widening an import loses nothing that both forms cover.
type retirement[T any] struct {
	// successors is nil while the import is in force. Then it has the new imports that share subjects with it.
	successors atomic.Pointer[[]T]
}

func (r *retirement[T]) isRetired() bool { return r.successors.Load() != nil }

func (r *retirement[T]) retire(successors []T) { r.successors.Store(&successors) }

// retirable is a *StreamImport or a *ServiceImport.
type retirable[T any] interface {
	comparable
	key() importKey
	retire(successors []T)
}

// importDiff is the difference between two lists of imports.
type importDiff[T any] struct {
	next    []T // the new list, in which an old import stands for an equal new one
	added   []T
	retired []T
}

func (d *importDiff[T]) isEmpty() bool { return len(d.added)+len(d.retired) == 0 }

// retire compares the imports of an account with those that it is to have, and retires the ones that it loses.
func retire[T retirable[T]](old, wanted []T) (d importDiff[T]) {
	unmatched := make(map[importKey][]T, len(old))
	for _, im := range old {
		unmatched[im.key()] = append(unmatched[im.key()], im)
	}
	for _, im := range wanted {
		if equal := unmatched[im.key()]; len(equal) > 0 {
			im, unmatched[im.key()] = equal[0], equal[1:]
		} else {
			d.added = append(d.added, im)
		}
		d.next = append(d.next, im)
	}
	if len(d.next)-len(d.added) == len(old) {
		return d
	}
	byExporter := make(map[*Account][]T)
	for _, im := range d.next {
		from := im.key().from
		byExporter[from] = append(byExporter[from], im)
	}
	for key, list := range unmatched {
		for _, im := range list {
			im.retire(selectOverlapping(byExporter[key.from], key.subject))
			d.retired = append(d.retired, im)
		}
	}
	return d
}

func selectOverlapping[T retirable[T]](imports []T, subj string) (selected []T) {
	for _, im := range imports {
		if subject.Overlaps(im.key().subject, subj) {
			selected = append(selected, im)
		}
	}
	return selected
}

func (im *StreamImport) key() importKey {
	k := importKey{from: im.From, subject: im.Subject, local: im.Local, allowTrace: im.AllowTrace}
	if im.toLocal != nil {
		k.transform = im.toLocal.Destination()
	}
	return k
}

// key leaves out who else may import the service, because that does not concern this import.
func (im *ServiceImport) key() importKey {
	x := im.Export
	k := importKey{
		from: im.From, subject: im.Subject, local: im.Local, allowTrace: x.AllowTrace,
		share: im.Share, export: x.Subject, response: x.Response, responseThreshold: x.ResponseThreshold,
	}
	if im.toRemote != nil {
		k.transform = im.toRemote.Destination()
	}
	if x.Latency != nil {
		k.latency = *x.Latency
	}
	return k
}

// refuses reports whether the import, which may be nil, is retired and must not carry a message on the exporter's
// subject subj. Ask after checking the receiver's permissions, because a change retires imports before it grants any.
func (im *StreamImport) refuses(subj []byte) bool {
	return im != nil && im.isRetired() && !im.hasSuccessorFor(subj)
}

func (im *StreamImport) hasSuccessorFor(subj []byte) bool {
	local := string(im.appendLocalSubject(nil, subj))
	for _, next := range *im.successors.Load() {
		if subject.Matches(subj, next.Subject) && string(next.appendLocalSubject(nil, subj)) == local && !next.refuses(subj) {
			return true
		}
	}
	return false
}

// refuses reports whether the import is retired and must not carry a request on the importer's subject local.
func (im *ServiceImport) refuses(local []byte) bool {
	if !im.isRetired() {
		return false
	}
	remote := string(im.appendRemoteSubject(nil, local))
	for _, next := range *im.successors.Load() {
		if subject.Matches(local, next.Local) && string(next.appendRemoteSubject(nil, local)) == remote && !next.refuses(local) {
			return false
		}
	}
	return true
}

// reaches reports whether the importer may still use the service on the exporter's subject remote, under any name.
func (im *ServiceImport) reaches(remote []byte) bool {
	if !im.isRetired() {
		return true
	}
	for _, next := range *im.successors.Load() {
		if subject.Matches(remote, next.Subject) && next.reaches(remote) {
			return true
		}
	}
	return false
}

// appendRemoteSubject appends the service's subject for a request on local to dst.
func (im *ServiceImport) appendRemoteSubject(dst, local []byte) []byte {
	switch {
	case im.literalSubject != nil:
		return append(dst, im.literalSubject...)
	case im.toRemote != nil:
		return im.toRemote.Append(dst, local)
	}
	return append(dst, local...)
}
