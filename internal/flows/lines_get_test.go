package flows

import "testing"

func TestGetHasLineFromItsStream(t *testing.T) {
	for pattern, want := range map[string]string{
		"$JS.API.DIRECT.GET.KV_prices.>":     "KV_prices",
		"$JS.hub.API.DIRECT.GET.KV_prices.>": "KV_prices",
		"$JS.API.DIRECT.GET.ORDERS":          "ORDERS",
		"$JS.API.STREAM.MSG.GET.ORDERS":      "ORDERS",
		"$JS.API.DIRECT.GET.*.>":             "",
		"$JS.API.STREAM.INFO.ORDERS":         "",
		"DIRECT.GET.ORDERS":                  "",
	} {
		r := Report{Flows: []Flow{{Key: Key{Role: Send, Subject: pattern}, Counts: Counts{Messages: 1}}}}
		r.Finish()
		got := ""
		for _, l := range r.Lines {
			got += l.From.Stream
		}
		if got != want {
			t.Errorf("%s has a line from %q, want %q", pattern, got, want)
		}
	}
}
