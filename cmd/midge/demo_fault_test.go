package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/midge-nats/midge/cmd/midge/internal/demo"
)

// failureReasonLines extracts from the demo's output the lines that explain why a message did not arrive. It puts "..."
// in place of the other lines, and normalizes the parts that vary between runs, such as times and client ids.
func failureReasonLines(out string) string {
	var b strings.Builder
	_, out, _ = strings.Cut(out, "\nMessage on ")
	out, _, _ = strings.Cut(out, "\nEgress count: ")
	if _, explanation, _ := strings.Cut(out, "\n\n"); strings.Contains(explanation, " of account ") {
		explanation, _, _ = strings.Cut(explanation, "\n\n")
		b.WriteString("...\n" + explanation + "\n")
	}
	for line := range strings.Lines(out) {
		if strings.HasPrefix(line, "Outcome: ") || strings.HasPrefix(line, "--X") {
			b.WriteString("...\n")
		}
		if strings.HasPrefix(line, "Outcome: ") || strings.HasPrefix(line, "Next: ") || strings.HasPrefix(line, "--X") {
			b.WriteString(line)
		}
	}
	b.WriteString("...\n")
	text := regexp.MustCompile(`\[[^]]*s\] `).ReplaceAllString(b.String(), "[...] ")
	return regexp.MustCompile(`(cid:|Client )\d+`).ReplaceAllString(text, "${1}15")
}

// demoVariables matches what differs between two runs of an investigation: inboxes, times, client ids and the padding
// of tables.
var demoVariables = regexp.MustCompile(`_INBOX\.\w+|\d{4}-\d\d-\d\d|\d\d:\d\d:\d\d|\b\d[\d.]*[nµm]?s\b|cid:\d+| +`)

// checkShownLines checks that out has the lines of a page's example in their order. "..." stands for any lines.
func checkShownLines(t *testing.T, shown, out string) {
	t.Helper()
	rest := "\n" + demoVariables.ReplaceAllString(out, "")
	for part := range strings.SplitSeq(shown, "...\n") {
		_, after, ok := strings.Cut(rest, "\n"+demoVariables.ReplaceAllString(part, ""))
		if !ok {
			t.Errorf("the page shows\n%s\nbut the output is\n%s", part, out)
			return
		}
		rest = "\n" + after
	}
}

// Each fault in docs/tutorial/faults.md produces the output shown there, and the HTML page of its trace also gives the
// reason.
func TestFaultsDocument(t *testing.T) {
	const doc = "../../docs/tutorial/faults.md"
	text, err := os.ReadFile(doc)
	if err != nil {
		t.Fatal(err)
	}
	reasons := map[string]string{
		"denied":   "Not delivered (permission): user apprentice may not publish to &#34;orders.v2.new&#34;: denied by &#34;orders.&gt;&#34;.",
		"typo":     `<bdi class="at">payment.*</bdi>`,
		"import":   "account SHOP does not import the service &#34;refunds.*&#34; that account BILLING exports",
		"receiver": "&#34;reader&#34; of user visitor subscribes to it, but its user may not receive this subject: denied by &#34;news.staff&#34;",
		"full":     "Not stored in stream RECEIPTS: it has as many messages as its max_msgs allows.",
		"response": "The response was dropped (publish_denied)",
	}
	blocks := strings.Split(string(text), "```")
	for i := 1; i < len(blocks); i += 2 {
		line, shown, _ := strings.Cut(strings.TrimPrefix(blocks[i], "console\n$ "), "\n")
		words := strings.Fields(line)
		name, page := words[len(words)-1], filepath.Join(t.TempDir(), "trace.html")
		fault, err := demo.FindFault(name)
		if err != nil {
			t.Fatal(err)
		}
		hasTrace := fault.HasTrace()
		if hasTrace {
			words = append(words, "--html", page)
		}
		// The demo must not use the settings that the user has for other servers.
		p := newTestProgram(map[string]string{"NATS_CONTEXT": "missing", "NATS_CA": "missing.pem", "NATS_TIMEOUT": "1ns"})
		if status := p.run(words[1:]); status != 0 || p.errs.String() != "" {
			t.Fatalf("%s: status %d, %s", line, status, p.errs.String())
		}
		if fault.IsInvestigation() {
			checkShownLines(t, shown, p.out.String())
		} else {
			blocks[i] = "console\n$ " + line + "\n" + failureReasonLines(p.out.String())
		}
		if data, err := os.ReadFile(page); hasTrace && (reasons[name] == "" || !strings.Contains(string(data), reasons[name])) {
			t.Errorf("the page of %s does not say %q: %v", name, reasons[name], err)
		}
		delete(reasons, name)
	}
	if len(reasons) > 0 || len(demo.FaultNames()) != len(blocks)/2 {
		t.Errorf("not documented: %v", reasons)
	}
	golden(t, doc, strings.Join(blocks, "```"))
}

// Flags that do not go with a fault are refused before the demo prints anything.
func TestDemoRefusesFaultFlags(t *testing.T) {
	t.Chdir(t.TempDir())
	for flags, want := range map[string]string{
		"deneid":                         "it has denied, typo, import, receiver, full, stuck, failed, response",
		"stuck --html a.html":            "--fault stuck has none",
		"stuck --svg a.svg":              "use --keep",
		"stuck --opaque":                 "[fault opaque] were all set",
		"response --html missing/a.html": "missing",
	} {
		p := newTestProgram(nil)
		if status := p.run(strings.Fields("demo --fault " + flags)); status != 1 || !strings.Contains(p.errs.String(), want) || p.out.Len() > 0 {
			t.Errorf("--fault %s: status %d, want 1 and %q in\n%s%s", flags, status, want, p.errs.String(), p.out.String())
		}
	}
}
