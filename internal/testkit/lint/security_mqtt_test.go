package lint

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Each guarantee of SECURITY.md names a test with MQTT clients, or says that it does not apply to them.
func TestGuaranteesCoverMQTT(t *testing.T) {
	page, err := os.ReadFile(filepath.Join(root(t), "SECURITY.md"))
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(page)) {
		if !strings.Contains(line, "`Test") || !strings.HasPrefix(line, "| ") {
			continue
		}
		cells := strings.Split(line, " | ")
		if last := cells[len(cells)-1]; len(cells) != 3 || (!strings.HasPrefix(last, "`Test") && !strings.HasPrefix(last, "Does not apply: ")) {
			t.Errorf("SECURITY.md says nothing about MQTT clients in %s", line)
		}
	}
}
