package resolver

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"

	"github.com/midge-nats/midge/internal/base/atomicfile"
)

// account returns the public key of a new account, and a function that creates signed tokens for that account.
func account(t *testing.T) (id string, token func(description string) string) {
	t.Helper()
	op, err := nkeys.CreateOperator()
	if err != nil {
		t.Fatal(err)
	}
	acc, err := nkeys.CreateAccount()
	if err != nil {
		t.Fatal(err)
	}
	id, err = acc.PublicKey()
	if err != nil {
		t.Fatal(err)
	}
	return id, func(description string) string {
		c := jwt.NewAccountClaims(id)
		c.Description = description
		text, err := c.Encode(op)
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
}

func open(t *testing.T, set Settings) *Dir {
	t.Helper()
	d, ignored, err := Open(set)
	if err != nil || ignored != nil {
		t.Fatal(err, ignored)
	}
	return d
}

// A crash while a token is being written leaves either the old or the new token intact. The next Open removes any
// temporary file.
func TestCrashDuringSaveLeavesIntactToken(t *testing.T) {
	dir := t.TempDir()
	d := open(t, Settings{Dir: dir})
	id, token := account(t)
	before, after := token("old"), token("new")
	checkAfterRestart := func(want string) {
		t.Helper()
		if got, err := open(t, Settings{Dir: dir}).Load(id); err != nil || got != want {
			t.Errorf("the other token, or none: %v", err)
		}
		if files, err := os.ReadDir(dir); err != nil || len(files) != 1 {
			t.Errorf("left are %v, %v", files, err)
		}
	}
	if err := d.Save(id, before); err != nil {
		t.Fatal(err)
	}
	for _, written := range []string{"", after[:len(after)/2], after} {
		// The goroutine ends in the middle of the write, as a killed process does.
		var writer sync.WaitGroup
		writer.Go(func() {
			t.Error(atomicfile.Replace(d.path(id), tempPrefix, 0o600, func(w io.Writer) error {
				if _, err := io.WriteString(w, written); err != nil {
					return err
				}
				runtime.Goexit()
				return nil
			}))
		})
		writer.Wait()
		if files, err := os.ReadDir(dir); err != nil || len(files) != 2 {
			t.Errorf("the crash has left %v, %v", files, err)
		}
		checkAfterRestart(before)
	}
	if err := d.Save(id, after); err != nil {
		t.Fatal(err)
	}
	checkAfterRestart(after)
}

// A cache evicts the least recently used token when it is full, and every token when its TTL expires.
func TestCacheEvictsByLRUAndTTL(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		d := open(t, Settings{Dir: dir, Cache: true, Limit: 2, TTL: time.Hour})
		var ids [3]string
		save := func(i int) {
			id, token := account(t)
			ids[i] = id
			if d.Save(id, token("")) != nil {
				t.Fatal("not saved")
			}
		}
		there := func(i int) bool {
			_, err := d.Load(ids[i])
			return err == nil
		}
		save(0)
		save(1)
		if !there(0) {
			t.Error("the first is gone")
		}
		save(2)
		if !there(0) || there(1) || !there(2) {
			t.Error("another one has gone than the one used longest ago")
		}
		<-time.After(time.Hour + time.Second) // fake time, in the synctest bubble
		if there(0) || there(2) || len(d.List()) != 0 {
			t.Error("still there after their time")
		}
	})
}

// A resolver of type "full" (not a cache) refuses tokens beyond its limit, and deletes tokens only if AllowDelete is
// set.
func TestFullResolverLimitAndDelete(t *testing.T) {
	for _, hard := range []bool{false, true} {
		dir := t.TempDir()
		d := open(t, Settings{Dir: dir, Limit: 1, AllowDelete: true, HardDelete: hard})
		one, token := account(t)
		if err := d.Save(one, token("")); err != nil {
			t.Fatal(err)
		}
		two, other := account(t)
		if err := d.Save(two, other("")); err == nil {
			t.Error("over the limit")
		}
		if _, err := open(t, Settings{Dir: dir}).Delete(one, "", 0); !errors.Is(err, ErrNoDelete) {
			t.Errorf("deleted where that is not allowed: %v", err)
		}
		deleteNow(t, d, one)
		if _, err := d.Load(one); !errors.Is(err, ErrUnknownAccount) {
			t.Errorf("still there: %v", err)
		}
		if _, err := os.Stat(filepath.Join(dir, one+deletedSuffix+".1")); (err == nil) == hard {
			t.Errorf("hard %v: the file is kept %v", hard, err == nil)
		}
	}
}

// deleteNow deletes an account with a new request, which it returns.
func deleteNow(t *testing.T, d *Dir, id string) string {
	t.Helper()
	op, err := nkeys.CreateOperator()
	if err != nil {
		t.Fatal(err)
	}
	c := jwt.NewGenericClaims("operator")
	c.Data["accounts"] = []string{id}
	request, err := c.Encode(op)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := d.Delete(id, request, c.IssuedAt); err != nil {
		t.Fatal(err)
	}
	return request
}

// A deletion holds after a restart, also if a crash has left the token's file, or if an older server has kept the token
// in place of the request. There, a token beside the deleted one was pushed again, and holds.
func TestDeletionsOnDisk(t *testing.T) {
	id, sign := account(t)
	token := sign("")
	request := deleteNow(t, open(t, Settings{Dir: t.TempDir(), AllowDelete: true}), id)
	for name, c := range map[string]struct {
		files      map[string]string
		want       error
		isHandedOn bool
	}{
		"request":      {map[string]string{deletedSuffix: request}, ErrDeleted, true},
		"crash":        {map[string]string{deletedSuffix: request, jwtSuffix: token}, ErrDeleted, true},
		"older server": {map[string]string{deletedSuffix: token}, ErrDeleted, false},
		"pushed again": {map[string]string{deletedSuffix: token, jwtSuffix: token}, nil, false},
	} {
		dir := t.TempDir()
		for suffix, text := range c.files {
			if err := os.WriteFile(filepath.Join(dir, id+suffix), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		d, _, err := Open(Settings{Dir: dir})
		if err != nil {
			t.Fatal(err)
		}
		_, loadErr := d.Load(id)
		kept, _ := d.LoadDeletion(id)
		if err := d.Save(id, token); !errors.Is(err, c.want) || (loadErr == nil) != (c.want == nil) || (kept == request) != c.isHandedOn {
			t.Errorf("%s: Save: %v; Load: %v; the request is %q", name, err, loadErr, kept)
		}
	}
}

// Token files that were put into the directory by hand can be loaded. They may have a byte order mark or be in UTF-16,
// as on Windows, or have the BEGIN and END lines that tools add.
func TestLoadsHandWrittenTokenFiles(t *testing.T) {
	dir := t.TempDir()
	want := make(map[string]string)
	for _, save := range []func(token string) string{
		func(token string) string { return "\uFEFF" + token + "\r\n" },
		func(token string) string { return "\xFF\xFE" + strings.Join(strings.Split(token, ""), "\x00") + "\x00" },
		func(token string) string {
			return "-----BEGIN NATS ACCOUNT JWT-----\n" + token + "\n------END NATS ACCOUNT JWT------\n"
		},
	} {
		id, token := account(t)
		want[id] = token("")
		if err := os.WriteFile(filepath.Join(dir, id+jwtSuffix), []byte(save(want[id])), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	d := open(t, Settings{Dir: dir})
	for id, token := range want {
		if got, err := d.Load(id); err != nil || got != token {
			t.Errorf("got %.20q, %v, want %.20q", got, err, token)
		}
	}
}

// Files that the resolver did not write are neither removed nor overwritten. An unrelated file that has the name of a
// token file is renamed, and so is one that has the name of a deletion.
func TestForeignFilesArePreserved(t *testing.T) {
	dir := t.TempDir()
	id, token := account(t)
	files := map[string]string{".writing-notes": "mine", ".writing-12": "mine too", id + jwtSuffix: "no token", id + deletedSuffix: "nor this"}
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	d, ignored, err := Open(Settings{Dir: dir, AllowDelete: true})
	if err != nil || len(ignored) != 2 {
		t.Fatal(err, ignored)
	}
	first := token("first")
	if err := d.Save(id, first); err != nil {
		t.Fatal(err)
	}
	files[id+jwtSuffix+".1"] = files[id+jwtSuffix]
	files[id+deletedSuffix+".1"] = files[id+deletedSuffix]
	files[id+deletedSuffix+".2"] = first
	files[id+deletedSuffix] = deleteNow(t, d, id)
	delete(files, id+jwtSuffix)
	for name, want := range files {
		if got, err := os.ReadFile(filepath.Join(dir, name)); err != nil || string(got) != want {
			t.Errorf("%s holds %q, %v", name, got, err)
		}
	}
}

// The file system keeps real time, which is years ahead of the bubble's. [K-4]
func TestCachedTokenFromTheFutureExpires(t *testing.T) {
	settings := Settings{Dir: t.TempDir(), Cache: true, TTL: time.Hour}
	synctest.Test(t, func(t *testing.T) {
		id, token := account(t)
		if err := open(t, settings).Save(id, token("")); err != nil {
			t.Fatal(err)
		}
		d := open(t, settings)
		if _, err := d.Load(id); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Hour + time.Second)
		if _, err := d.Load(id); !errors.Is(err, ErrUnknownAccount) {
			t.Errorf("after its time: %v", err)
		}
	})
}
