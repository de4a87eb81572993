package test_test

import (
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/midge-nats/midge/server"
	"github.com/midge-nats/midge/test"
)

func expectOutput(t *testing.T, output string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(output, part) {
			t.Errorf("the output lacks %q: %s", part, output)
		}
	}
}

// [B-7]
func TestRefusedLeafFailsAtOnce(t *testing.T) {
	t.Parallel()
	c := test.NewCluster(t, 2, test.WithConfig(`accounts { A { users: [{user: a, password: a}] } }`))
	withPassword := func(password string) func(*server.Options) {
		return func(o *server.Options) {
			for _, u := range o.LeafNode.Remotes[0].URLs {
				u.User = url.UserPassword("a", password)
			}
		}
	}
	for _, configure := range [][]func(*server.Options){nil, {withPassword("wrong")}} {
		output := runFake(t, func(f testing.TB) { c.For(f).AddLeaf(configure...) })
		expectOutput(t, output, "leaf1 needs valid credentials", "Authorization Violation")
		expect(t, "waited for the timeout", strings.Contains(output, "deadline exceeded"), false)
	}
	expect(t, "name of the first leaf that connects", c.AddLeaf(withPassword("a")).Name(), "leaf1")
}

func TestClusterInSynctestFailsAtOnce(t *testing.T) {
	test.Synctest(t, func(t *testing.T) {
		expectOutput(t, runFake(t, func(f testing.TB) { test.NewServer(f) }), "inside Synctest", "DontListen")
	})
}

// [B-8]
func TestSubtestFailsAlone(t *testing.T) {
	t.Parallel()
	shared := test.NewServer(t)
	output := runFake(t, func(f testing.TB) {
		c := shared.For(f)
		c.Inject(test.Fault{Subject: "a", Action: test.Drop})
		s := c.Server("s1")
		s.Stop()
		s.Isolate()
	})
	expectOutput(t, output, "s1 is stopped", `drop on "a"`)
	t.Run("next", func(t *testing.T) {
		t.Parallel()
		c := shared.For(t)
		c.Reset()
		connect(t, c.URL())
		expect(t, "faults", len(shared.Faults()), 0)
	})
}

// [B-9]
func TestRefusedStreamsFileNamesTheLine(t *testing.T) {
	t.Parallel()
	const valid = `{"name": "A", "subjects": ["a"], "num_replicas": 3, "consumers": [{"durable_name": "c", "num_replicas": 3}]}`
	for _, entry := range []string{ // the line with the bad value begins with a tab
		"{\n\t\"max_age\": -1,\n\"name\": \"B\"}",
		"{\"name\": \"B\",\n\t\"num_replicas\": 7\n}",
		"{\"name\": \"B\", \"subjects\": [\"b\",\n\t\"b..c\",\n\"c\"]}",
		"{\"name\": \"B\",\n\t\"account\": \"X\"\n}",
		"{\"bucket\": \"b\",\n\t\"ttl\": 5\n}",
		"{\"config\": {\"durable_name\": \"d\",\n\t\"filter_subject\": \"a..b\"\n},\n\"stream_name\": \"A\"}",
		"{\"config\": {\"durable_name\": \"d\"},\n\t\"stream_name\": \"B\"\n}",
	} {
		name, text := filepath.Join(t.TempDir(), "streams.json"), "[\n"+valid+",\n"+entry+"]"
		expect(t, "error", os.WriteFile(name, []byte(text), 0o600), nil)
		before, _, _ := strings.Cut(text, "\t")
		output, _, _ := strings.Cut(runFake(t, func(f testing.TB) { test.NewServer(f, test.WithStreamsFile(name)) }), "\n")
		expectOutput(t, output, fmt.Sprintf("streams.json: line %d: create ", 1+strings.Count(before, "\n")))
	}
}
