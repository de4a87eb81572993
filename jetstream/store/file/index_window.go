package file

import (
	"sync"

	"github.com/midge-nats/midge/internal/store/format"
)

// windowPages is the number of pages in a pageWindow.
const windowPages = 16

// pageWindow reads ahead for one reader that goes through a large index in order. The page cache would take a system
// call and an allocation for each page, and would lose the pages of all other readers.
type pageWindow struct {
	cacheID    uint64 // of the index
	first, end int    // the pages in the window
	pages      [windowPages][]byte
	buf        [windowPages * format.PageBytes]byte
}

var pageWindows = sync.Pool{New: func() any { return new(pageWindow) }}

// fill reads the pages of x from the nth on. It stops at a page that cannot be read, which index.page then reports.
func (w *pageWindow) fill(x *index, n int) {
	w.cacheID = x.cacheID
	w.first, w.end = n, n
	numPages := max(0, min(windowPages, x.NumPages()-n))
	if _, err := x.files.ReadAt(x.file, w.buf[:numPages*format.PageBytes], int64(n)*format.PageBytes); err != nil {
		return
	}
	for i := range numPages {
		page, err := format.VerifyAndDecryptPage(w.buf[i*format.PageBytes:][:format.PageBytes], n+i, x.aead)
		if err != nil {
			return
		}
		w.pages[i] = page
		w.end++
	}
}

// page returns the nth page of x, or nil if it is not in the window. w may be nil.
func (w *pageWindow) page(x *index, n int) []byte {
	if w == nil || w.cacheID != x.cacheID || n < w.first || n >= w.end {
		return nil
	}
	return w.pages[n-w.first]
}

// turnToPage makes the nth page of x the current one of r.
func (r *positionReader) turnToPage(x *index, n int) (err error) {
	if r.idx == x && n == r.pageNumber+1 {
		r.numInOrder++
	} else {
		r.numInOrder = 0
	}
	r.idx, r.page = nil, r.window.page(x, n)
	// A search may cross the end of one page, so only a longer run shows that the reads are in order.
	if r.page == nil && r.readsAhead && r.numInOrder > 1 && x.NumPages() > 4*windowPages {
		if r.window == nil {
			r.window, _ = pageWindows.Get().(*pageWindow) // the pool has nothing else
		}
		r.window.fill(x, n)
		r.page = r.window.page(x, n)
	}
	if r.page == nil {
		r.page, err = x.page(n)
	}
	if err == nil {
		r.idx, r.pageNumber = x, n
	}
	return err
}

// release gives up the window of a reader that reads ahead. The reader stays usable.
func (r *positionReader) release() {
	if r.window != nil {
		r.window.end = 0
		pageWindows.Put(r.window)
	}
	*r = positionReader{readsAhead: r.readsAhead}
}

// posting is like index.posting.
func (r *positionReader) posting(x *index, i int) (format.Position, error) {
	n, off := x.LocatePosting(i)
	page, err := r.readPage(x, n)
	if err != nil {
		return 0, err
	}
	return format.ParsePosition(page[off:]), nil
}

// eachRow calls visit with the range of the posting list of each row whose hash is wanted, until visit fails. The rows
// are in the order of their hashes.
func (x *index) eachRow(isWanted func(hash uint64) bool, visit func(first, count int) error) error {
	r := positionReader{readsAhead: true}
	defer r.release()
	for i := 0; i < x.Rows; {
		n, _ := x.LocateRow(i)
		page, err := r.readPage(x, n)
		if err != nil {
			return err
		}
		for ; len(page) >= format.RowBytes && i < x.Rows; page, i = page[format.RowBytes:], i+1 {
			if !isWanted(format.ParseRow(page).Hash) {
				continue
			}
			_, first, count, err := x.parseRow(page)
			if err == nil {
				err = visit(first, count)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}
