package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/trace/otel/otlp"
)

// The reference page lists every environment variable that the program reads, and no other.
func TestEnvironmentReference(t *testing.T) {
	page, err := os.ReadFile(referencePage)
	if err != nil {
		t.Fatal(err)
	}
	listed := map[string]bool{}
	for _, m := range regexp.MustCompile("`([A-Z][A-Z_]+)`(?:,| \\|)").FindAllStringSubmatch(string(page), -1) {
		listed[m[1]] = !strings.HasPrefix(m[1], "SIG") && m[1] != "PATH"
	}
	read := variablesInSource(t)
	record := func(name string) string {
		read[name] = true
		return ""
	}
	p := newTestProgram(nil)
	p.getenv = record
	p.rootCommand()
	if err := p.addEnvAndImageFlags(flagValues{}); err != nil {
		t.Fatal(err)
	}
	if _, _, err := otlp.Resolve(&conf.OTLP{}, record); err != nil {
		t.Fatal(err)
	}
	for name := range read {
		if !listed[name] {
			t.Errorf("%s does not list %s", referencePage, name)
		}
	}
	for name, ok := range listed {
		if ok && !read[name] {
			t.Errorf("%s lists %s, which nothing reads", referencePage, name)
		}
	}
}

// computedNames maps each source file that computes the name of an environment variable to the expression that it
// passes as the name. TestEnvironmentReference finds those names by running the code, except for $NAME references in a
// configuration file.
var computedNames = map[string]string{
	"flags.go": "f.envName(", "connect.go": "variable", "image.go": "imageConfigsEnvVar", "environment.go": "name", "value.go": "name",
	"connect_context.go": "variable", "dev.go": "imageConfigsEnvVar",
}

// readByLibrary maps standard library functions to the environment variables that they read.
var readByLibrary = map[string][]string{
	"http.ProxyFromEnvironment": {"HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY"},
	"os.TempDir(":               {"TMPDIR"},
	"debug.SetMemoryLimit(":     {"GOMEMLIMIT"},
}

// variablesInSource returns the variables that the program's source files name.
func variablesInSource(t *testing.T) map[string]bool {
	const files = `{{if and .Module .Module.Main}}{{range .GoFiles}}{{$.Dir}}/{{.}}{{"\n"}}{{end}}{{end}}`
	out, err := exec.Command("go", "list", "-deps", "-f", files, ".").Output()
	if err != nil {
		t.Fatal(err)
	}
	call := regexp.MustCompile(`\b(?:[gG]etenv|LookupEnv|ExpandEnv|os\.Environ|e\.get)\(([^)]*)\)`)
	read := map[string]bool{}
	for file := range strings.Lines(string(out)) {
		file = strings.TrimSpace(file)
		src, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range call.FindAllStringSubmatch(string(src), -1) {
			switch arg := m[1]; {
			case strings.HasPrefix(m[0], "e.get") && filepath.Base(file) != "environment.go":
			case strings.HasPrefix(arg, `"`):
				read[strings.Trim(arg, `"`)] = true
			case arg == "" || computedNames[filepath.Base(file)] != arg:
				t.Errorf("%s: %s reads a variable whose name this test cannot tell", file, m[0])
			}
		}
		for function, names := range readByLibrary {
			if strings.Contains(string(src), function) {
				for _, name := range names {
					read[name] = true
				}
			}
		}
	}
	return read
}
