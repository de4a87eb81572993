package catalog

import (
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/midge-nats/midge/internal/store/layout"
)

// AccountsDir returns the parent of the accounts' directories.
func (srv *Server) AccountsDir() string { return path.Join(srv.opt.Dir, layout.AccountsDirName) }

// chooseAccountDir gives distinct directories to accounts whose names differ only in case, on every file system.
func (c *Catalog) chooseAccountDir() string {
	plain := layout.FileName(c.account)
	owner, _ := c.srv.dirOwners.LoadOrStore(strings.ToLower(plain), c.account)
	if owner == c.account && !c.srv.hasDirSimilarTo(c.account) {
		return path.Join(c.srv.AccountsDir(), plain)
	}
	names := c.srv.listAccountDirs()
	name := layout.AccountDir(names, c.account)
	if owner != c.account && !slices.Contains(names, name) {
		name = layout.DistinctFileName(c.account)
	}
	return path.Join(c.srv.AccountsDir(), name)
}

func (srv *Server) listAccountDirs() []string {
	names, _ := srv.opt.FS.List(srv.AccountsDir()) // the directory may not exist yet
	return names
}

// dirListing is a recent listing of the accounts' directories. Accounts that are enabled together share it, because a
// listing for each would make a start take quadratic time. It need not show the directories that this server has made
// since: Server.dirOwners accounts for those.
type dirListing struct {
	mu          sync.Mutex // held during the listing; guards the fields below
	at          time.Time
	byLowerCase map[string][]string
}

// maxListingAge limits how long a dirListing overlooks a directory that an operator has added.
const maxListingAge = time.Second

// hasDirSimilarTo reports whether there is a directory that may keep an account from using its plain file name.
func (srv *Server) hasDirSimilarTo(account string) bool {
	l := &srv.dirListing
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.byLowerCase == nil || time.Since(l.at) > maxListingAge {
		l.byLowerCase = make(map[string][]string)
		for _, name := range srv.listAccountDirs() {
			key := strings.ToLower(name)
			l.byLowerCase[key] = append(l.byLowerCase[key], name)
		}
		l.at = time.Now()
	}
	plain := layout.FileName(account)
	similar := slices.Concat(l.byLowerCase[strings.ToLower(plain)], l.byLowerCase[strings.ToLower(layout.DistinctFileName(account))])
	similar = append(similar, l.byLowerCase[strings.ToLower(account)]...) // as nats-server names it
	return slices.ContainsFunc(similar, func(name string) bool { return name != plain })
}
