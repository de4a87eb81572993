package release_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
)

// The step that starts midge in GitHub Actions gives the tests its address, and
// fails when an option is misspelled.
func TestGitHubActions(t *testing.T) {
	harness.RequireTool(t, "jq")
	bash := harness.RequireTool(t, "bash")
	workflow, err := os.ReadFile("../../deploy/ci/github-actions.yml")
	if err != nil {
		t.Fatal(err)
	}
	step := regexp.MustCompile(`(?s)- name: Start midge\n +run: \|\n(.*?)\n +- name`).FindSubmatch(workflow)
	if step == nil {
		t.Fatal("the workflow has no step that starts midge")
	}
	script := regexp.MustCompile(`(?m)^ *go install .*$`).ReplaceAllString(string(step[1]), "")
	for name, c := range map[string]struct {
		right, typed string
		fails        bool
	}{
		"as it is":              {"-p -1", "-p -1", false},
		"misspelled port":       {"-p -1", "-prot -1", true},
		"misspelled ready-json": {"--ready-json", "--ready-jsn", true},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			if err := os.Symlink(harness.Binary(t), filepath.Join(dir, "midge")); err != nil {
				t.Fatal(err)
			}
			// The server runs until the test closes the shell's input.
			text := strings.Replace(script, c.right, c.typed, 1) + "\ncat; kill %1; wait\n"
			cmd := exec.CommandContext(t.Context(), bash, "-e", "-c", text)
			cmd.Dir = dir
			cmd.Env = append(os.Environ(), "PATH="+dir+":"+os.Getenv("PATH"), "GITHUB_ENV="+filepath.Join(dir, "env"))
			stdin, err := cmd.StdinPipe()
			if err != nil {
				t.Fatal(err)
			}
			if err := cmd.Start(); err != nil {
				t.Fatal(err)
			}
			if !c.fails {
				url := ""
				harness.WaitUntil(t, "the step has set NATS_URL", func() bool {
					env, err := os.ReadFile(filepath.Join(dir, "env"))
					line, whole := strings.CutSuffix(string(env), "\n")
					url = strings.TrimPrefix(line, "NATS_URL=")
					return err == nil && whole
				})
				nc, err := nats.Connect(url)
				if err != nil {
					t.Errorf("connect to %q: %v", url, err)
				} else {
					nc.Close()
				}
			}
			stdin.Close()
			if err := cmd.Wait(); (err != nil) != c.fails {
				t.Errorf("the step ended with %v", err)
			}
		})
	}
}
