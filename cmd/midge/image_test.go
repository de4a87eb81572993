package main

import (
	"archive/tar"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
)

// In the container image, a mounted configuration file is used with any command line, unless the command line names
// another file.
func TestImageConfiguration(t *testing.T) {
	const own = "authorization { token: t }"
	for _, c := range []struct {
		name, first, second, args, env string
		want                           flagValues // nil for an error
	}{
		{"nothing mounted", imageDefaultConfig, imageDefaultConfig, "", "", flagValues{"http_port": "8222"}},
		{"nothing mounted, flags", imageDefaultConfig, imageDefaultConfig, "nats-server -js", "", flagValues{"jetstream": "true"}},
		{"nothing mounted, default named", imageDefaultConfig, imageDefaultConfig, "-c first", "", flagValues{"config": "first"}},
		{"first", own, imageDefaultConfig, "", "", flagValues{"config": "first"}},
		{"second", imageDefaultConfig, own, "/nats-server", "", flagValues{"config": "second"}},
		{"flags", imageDefaultConfig, own, "-js", "", flagValues{"config": "second", "jetstream": "true"}},
		{"default named", imageDefaultConfig, own, "-c first", "", flagValues{"config": "second"}},
		{"another named", own, own, "-c other", "", flagValues{"config": "other"}},
		{"environment", own, own, "", "other", flagValues{"config": "other", "http_port": "8222"}},
		{"both alike", own, own, "", "", flagValues{"config": "first"}},
		{"both", own, "port: 1", "", "", nil},
		{"both, one named", own, "port: 1", "-c second", "", flagValues{"config": "second"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			for file, text := range map[string]string{"first": c.first, "second": c.second} {
				if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			files := strings.Join([]string{"first", "missing", "second"}, string(os.PathListSeparator))
			p := newTestProgram(map[string]string{imageConfigsEnvVar: files, "MIDGE_CONFIG": c.env})
			values, words, err := parseServerArgs(p.trimImageProgramName(strings.Fields(c.args)))
			if err != nil || len(words) > 0 {
				t.Fatal(words, err)
			}
			if err := p.addEnvAndImageFlags(values); (err != nil) != (c.want == nil) || (err == nil && !maps.Equal(values, c.want)) {
				t.Errorf("%v, %v; want %v", values, err, c.want)
			}
		})
	}
}

// The configuration files in the image have the content imageDefaultConfig, by which the program recognizes that
// nothing is mounted over them.
func TestImageDefaults(t *testing.T) {
	f, err := os.Open("../../deploy/image/root.tar")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	var found []string
	archive := tar.NewReader(f)
	for h, err := archive.Next(); err == nil; h, err = archive.Next() {
		if text, _ := io.ReadAll(archive); string(text) == imageDefaultConfig {
			found = append(found, h.Name)
		}
	}
	if want := []string{"nats-server.conf", "etc/nats/nats-server.conf"}; !slices.Equal(found, want) {
		t.Errorf("the defaults are in %q, want %q", found, want)
	}
}
