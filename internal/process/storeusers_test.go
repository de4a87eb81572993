package process

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// FindServersUsingStore recognizes a running nats-server by the store directory in its command line or configuration.
// This works even if the server has no open files, or runs in a container.
func TestStoreUsers(t *testing.T) {
	machine, proc := t.TempDir(), t.TempDir()
	mkdir := func(path ...string) string {
		dir := filepath.Join(append([]string{machine}, path...)...)
		if err := os.MkdirAll(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		return dir
	}
	write := func(text string, path ...string) {
		if err := os.WriteFile(filepath.Join(path...), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	store := mkdir("var", "nats")
	mkdir("var", "nats", "jetstream")
	mkdir("tmp", "nats", "jetstream")
	container := mkdir("container")
	if err := os.Symlink(store, filepath.Join(container, "data")); err != nil { // a volume
		t.Fatal(err)
	}
	etc := mkdir("etc")
	write("jetstream { store_dir: /var/nats }", etc, "nats.conf")
	write("include nats.conf", etc, "other.conf")
	write("jetstream { store_dir: /var/nats", etc, "broken.conf")
	write("store_dir: /var/nats", etc, "core.conf")

	pid := 10
	run := func(root, environ, exe, line string) string {
		pid++
		dir := filepath.Join(proc, strconv.Itoa(pid))
		if err := errors.Join(os.Mkdir(dir, 0o700), os.Symlink(root, filepath.Join(dir, "root")), os.Symlink(etc, filepath.Join(dir, "cwd")),
			os.Symlink(exe, filepath.Join(dir, "exe"))); err != nil {
			t.Fatal(err)
		}
		write(strings.ReplaceAll(line, " ", "\x00")+"\x00", dir, "cmdline")
		write(environ, dir, "environ")
		return "process " + strconv.Itoa(pid) + " (nats-server)"
	}
	const exe = "/usr/bin/nats-server"
	want := []string{
		run(machine, "", exe, "nats-server -js -sd /var/nats"),
		run(machine, "", exe, "nats-server --jetstream --store_dir=/var/nats/jetstream"),
		run(machine, "", exe, "nats-server -c other.conf -p 4333"),
		run(machine, "", exe+" (deleted)", "nats-server --config /etc/nats.conf"),
		run(machine, "A=b\x00TMPDIR=/var", exe, "/usr/bin/nats-server -js"),
		run(container, "", exe, "nats-server -js -sd /data"),
		run("root", "", exe, "nats-server -js -sd "+store), // another user's process, whose root cannot be read
	}
	wantUnknown := []string{
		run(machine, "", exe, "nats-server -c /etc/broken.conf"),
		run(machine, "", exe, "nats-server -c /etc/gone.conf"),
		run("root", "", exe, "nats-server -js -sd nats"),
	}
	for _, line := range []string{"nats-server -js", "nats-server -js -sd /var/other", "nats-server -sd /var/nats", "nats-server -c core.conf",
		"nats-server -c nats.conf -js=false", "nats-server -sl=ldm=/nats.pid"} {
		run(machine, "", exe, line)
	}
	run(machine, "", "/usr/bin/vi", "vi -js -sd /var/nats")
	if err := os.Mkdir(filepath.Join(proc, "9"), 0o700); err != nil { // a process that has just exited
		t.Fatal(err)
	}

	for _, dir := range []string{store, filepath.Join(store, "jetstream")} {
		users, unknown := FindServersUsingStore(proc, dir)
		if !slices.Equal(users, want) || !slices.Equal(unknown, wantUnknown) {
			t.Errorf("%s is used by\n%q, want\n%q\nand perhaps by %q, want %q", dir, users, want, unknown, wantUnknown)
		}
	}
	if users, unknown := FindServersUsingStore(filepath.Join(proc, "none"), store); users != nil || unknown != nil {
		t.Errorf("without /proc: %q, %q", users, unknown)
	}
}
