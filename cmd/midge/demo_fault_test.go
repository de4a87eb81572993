package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// failureReasonLines extracts from the demo's output the lines that explain why a message did not arrive. It puts "..."
// in place of the other lines, and normalizes the parts that vary between runs, such as times and client ids.
func failureReasonLines(out string) string {
	var b strings.Builder
	_, out, _ = strings.Cut(out, "\nMessage on ")
	trace, explanation, _ := strings.Cut(out, "\nEgress count: ")
	for line := range strings.Lines(trace) {
		if strings.HasPrefix(line, "--X") {
			b.WriteString("...\n" + line)
		}
	}
	b.WriteString("...\n")
	if _, explanation, _ = strings.Cut(explanation, "\n\n"); strings.Contains(explanation, " of account ") {
		explanation, _, _ = strings.Cut(explanation, "\n\n")
		b.WriteString(explanation + "\n...\n")
	}
	text := regexp.MustCompile(`\[[^]]*s\] `).ReplaceAllString(b.String(), "[...] ")
	return regexp.MustCompile(`(cid:|Client )\d+`).ReplaceAllString(text, "${1}15")
}

// Each fault in docs/tutorial/faults.md produces the output shown there, and its HTML page also gives the reason.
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
	}
	blocks := strings.Split(string(text), "```")
	for i := 1; i < len(blocks); i += 2 {
		line, _, _ := strings.Cut(strings.TrimPrefix(blocks[i], "console\n$ "), "\n")
		words := strings.Fields(line)
		fault, page := words[len(words)-1], filepath.Join(t.TempDir(), "trace.html")
		p := newTestProgram(nil)
		if status := p.run(append(words[1:], "--html", page)); status != 0 {
			t.Fatalf("%s: status %d, %s", line, status, p.errs.String())
		}
		blocks[i] = "console\n$ " + line + "\n" + failureReasonLines(p.out.String())
		if data, err := os.ReadFile(page); err != nil || reasons[fault] == "" || !strings.Contains(string(data), reasons[fault]) {
			t.Errorf("the page of %s does not say %q: %v", fault, reasons[fault], err)
		}
		delete(reasons, fault)
	}
	if len(reasons) > 0 || len(demoFaults) != len(blocks)/2 {
		t.Errorf("not documented: %v", reasons)
	}
	golden(t, doc, strings.Join(blocks, "```"))
	p := newTestProgram(nil)
	if status := p.run([]string{"demo", "--fault", "deneid"}); status != 1 || !strings.Contains(p.errs.String(), "it has denied, typo, import, receiver, full") {
		t.Errorf("a fault that is none: status %d, %s", status, p.errs.String())
	}
}
