package main

import (
	"strings"
	"testing"
)

func TestOpaqueDemo(t *testing.T) {
	p := newTestProgram(nil)
	if status := p.run([]string{"demo", "--opaque"}); status != 0 {
		t.Fatalf("status %d, %s", status, p.errs.String())
	}
	_, traces, _ := strings.Cut(p.out.String(), "What an outsider sees")
	outsider, insider, _ := strings.Cut(traces, "What an insider sees")
	for _, inner := range []string{"WEST", "BILLING", "ORDERS", "audit", "packers"} {
		if strings.Contains(outsider, inner) || !strings.Contains(insider, inner) {
			t.Errorf("only the insider should see %s in\n%s", inner, traces)
		}
	}
	if !strings.Contains(outsider, "acme-hub") || !strings.Contains(outsider, `"counter"`) {
		t.Errorf("the outsider should see the domain and the client behind it in\n%s", outsider)
	}
}
