package file

import (
	"crypto/cipher"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/midge-nats/midge/internal/store/format"
	"github.com/midge-nats/midge/internal/store/metafile"
	"github.com/midge-nats/midge/internal/store/subjects"
)

// lastIndexCacheID counts the indexes opened so far, to give each a unique ID in the page cache.
var lastIndexCacheID atomic.Uint64

// index reads the index file of one segment through the page cache. It is
// immutable after construction.
type index struct {
	cacheID uint64 // identifies this index in the page cache
	file    *cachedFile
	files   *fileCache
	cache   *pageCache
	aead    cipher.AEAD
	format.IndexHeader
}

// page reads one page's contents.
func (x *index) page(n int) ([]byte, error) {
	key := pageKey{Index: x.cacheID, Page: uint32(n)}
	if p := x.cache.Get(key); p != nil {
		return p, nil
	}
	b := make([]byte, format.PageBytes)
	if _, err := x.files.ReadAt(x.file, b, int64(n)*format.PageBytes); err != nil {
		return nil, fmt.Errorf("%w: page %d: %w", format.ErrIndex, n, err)
	}
	p, err := format.VerifyAndDecryptPage(b, n, x.aead)
	if err != nil {
		return nil, err
	}
	x.cache.Put(key, p)
	return p, nil
}

// entry returns the position of the segment's ith message, in sequence order.
func (x *index) entry(i int) (format.Position, error) { return x.position(x.LocateEntry(i)) }

// posting returns the ith message position in the index's posting lists, which group the positions by subject.
func (x *index) posting(i int) (format.Position, error) { return x.position(x.LocatePosting(i)) }

// position reads the message position (sequence and file offset) that is stored at offset off of the given index page.
func (x *index) position(page, off int) (format.Position, error) {
	p, err := x.page(page)
	if err != nil {
		return 0, err
	}
	return format.ParsePosition(p[off:]), nil
}

// subjectRow returns the ith row of the index's subject table: the subject's hash, and the range of the subject's
// entries in the index's array of message positions.
func (x *index) subjectRow(i int) (hash uint64, first, count int, err error) {
	page, off := x.LocateRow(i)
	p, err := x.page(page)
	if err != nil {
		return 0, 0, 0, err
	}
	return x.parseRow(p[off:])
}

// parseRow decodes the row with which b begins, and checks its range.
func (x *index) parseRow(b []byte) (hash uint64, first, count int, err error) {
	r := format.ParseRow(b)
	first, count = int(r.First), int(r.Count)
	if first > x.Posts || count > x.Posts-first {
		return 0, 0, 0, format.ErrIndex
	}
	return r.Hash, first, count, nil
}

// shouldScanFor reports whether reading all rows is cheaper than looking up the given number of subjects.
func (x *index) shouldScanFor(numSubjects int) bool { return numSubjects > 16+x.Rows/8 }

// findSubject returns the range of the posting list (the message positions) of the subject with the given hash. The
// count is 0 if the segment has no message on that subject.
//
// Hashes are evenly distributed, so the search starts at the row estimated from the hash. From there it takes growing
// steps until it has passed the hash, and then bisects.
func (x *index) findSubject(hash uint64) (first, count int, err error) {
	lo, hi := 0, x.Rows
	mid := min(int(float64(hash)/(1<<64)*float64(x.Rows)), x.Rows-1)
	var page []byte // most steps stay on one page, and asking the cache takes longer than the rest of a step
	pageNumber := -1
	for step := 8; lo < hi; step *= 2 {
		n, off := x.LocateRow(mid)
		if n != pageNumber {
			page, err = x.page(n)
			if err != nil {
				return 0, 0, err
			}
			pageNumber = n
		}
		h, f, c, err := x.parseRow(page[off:])
		if err != nil {
			return 0, 0, err
		}
		switch {
		case h == hash:
			return f, c, nil
		case h < hash:
			lo = mid + 1
			mid += step
		default:
			hi = mid
			mid -= step
		}
		if mid < lo || mid >= hi {
			mid = (lo + hi) / 2
		}
	}
	return 0, 0, nil
}

// openIndex opens a segment's index file. It fails with ErrIndex if the file is unreadable or does not match the
// current contents of the segment.
func (s *Store) openIndex(g *segment) (*index, error) {
	h := &cachedFile{Name: format.IndexName(g.id)}
	b := make([]byte, format.PageBytes)
	if _, err := s.files.ReadAt(h, b, 0); err != nil {
		s.files.CloseWhenUnused(h)
		return nil, fmt.Errorf("%w: %w", format.ErrIndex, err)
	}
	ih, err := format.DecodeIndexHeader(b)
	sameSegment := ih.Stream == g.header.Stream && ih.Segment == g.id
	sameState := ih.Generation == g.header.Generation && ih.End == g.end && ih.Base == g.base
	if err == nil && (!sameSegment || !sameState) {
		err = fmt.Errorf("%w: belongs to another state of the segment", format.ErrIndex)
	}
	x := &index{cacheID: lastIndexCacheID.Add(1), file: h, files: s.files, cache: s.indexCache, IndexHeader: ih}
	if err == nil {
		x.aead, err = ih.DerivePageCipher(s.opt.keys())
		if err != nil {
			err = fmt.Errorf("%w: %w", format.ErrIndex, err)
		}
	}
	if err != nil {
		s.files.CloseWhenUnused(h)
		return nil, err
	}
	return x, nil
}

// indexBuilder sorts the positions of a segment by subject. One builder is used for many segments, so that its buffers
// are reused.
type indexBuilder struct {
	rowOf    []uint32      // for each subject ID, 1 + the index of its element in rows; all zero between two segments
	ids      []subjects.ID // the subject of each message
	hashes   []uint64      // the hash of each of those
	numIDs   int           // length of the subject table
	distinct []hashedSubject
	rows     []format.IndexRow // for each subject hash, the range of its posting list
	posts    []format.Position // the positions of the messages, grouped by subject
}

// readSubjects copies what groupBySubject needs from the store's state. ids has the subject of each of a segment's
// messages.
func (w *indexBuilder) readSubjects(ids []subjects.ID, t *subjects.Table) {
	w.ids, w.numIDs = append(w.ids[:0], ids...), t.Len()
	w.hashes = slices.Grow(w.hashes[:0], len(ids))[:len(ids)]
	for i, id := range ids {
		if id != subjects.None {
			w.hashes[i] = t.Entry(id).Hash
		}
	}
}

// findDistinct lists the subjects that readSubjects has seen. Until the rows are built, rowOf counts their messages.
func (w *indexBuilder) findDistinct() {
	if len(w.rowOf) < w.numIDs {
		w.rowOf = make([]uint32, w.numIDs+w.numIDs/4)
	}
	w.distinct = w.distinct[:0]
	for i, id := range w.ids {
		if id == subjects.None {
			continue
		}
		if w.rowOf[id] == 0 {
			w.distinct = append(w.distinct, hashedSubject{w.hashes[i], id})
		}
		w.rowOf[id]++
	}
}

// groupBySubject groups the positions of the messages that readSubjects has seen, into w.posts and w.rows. Messages
// whose subject ID is None are left out: they were removed before the segment was sealed.
func (w *indexBuilder) groupBySubject(ents []format.Position) {
	w.findDistinct()
	sortByHash(w.distinct)
	w.rows = w.rows[:0]
	start := uint32(0)
	for _, subj := range w.distinct {
		hash, count := subj.hash, w.rowOf[subj.id]
		if k := len(w.rows); k > 0 && w.rows[k-1].Hash == hash {
			w.rows[k-1].Count += count // hash collision: the subjects share a row, and readers compare names
		} else {
			w.rows = append(w.rows, format.IndexRow{Hash: hash, First: start, Count: count})
		}
		start += count
		w.rowOf[subj.id] = uint32(len(w.rows))
	}
	n := int(start)
	if cap(w.posts) < n {
		w.posts = make([]format.Position, n, n+n/4)
	}
	w.posts = w.posts[:n]
	for i := range w.rows {
		w.rows[i].Count = 0
	}
	for i, id := range w.ids {
		if id == subjects.None {
			continue
		}
		r := &w.rows[w.rowOf[id]-1]
		w.posts[r.First+r.Count] = ents[i]
		r.Count++
	}
	for _, subj := range w.distinct {
		w.rowOf[subj.id] = 0
	}
}

// writeIndex writes a segment's index file. ents has the message positions in sequence order, and w has them grouped by
// subject. The file is not synced, because an index that is damaged or out of date is simply rebuilt.
func (s *Store) writeIndex(h format.IndexHeader, w *indexBuilder, ents []format.Position) error {
	b, err := format.EncodeIndex(h, s.opt.Key, ents, w.rows, w.posts)
	if err != nil {
		return err
	}
	return metafile.ReplaceFile(s.opt.FS, s.path(format.IndexName(h.Segment)), b, false)
}
