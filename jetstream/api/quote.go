package api

import "encoding/json"

// QuoteJSON returns s as a JSON string.
func QuoteJSON(s string) []byte {
	text, err := json.Marshal(s)
	// Marshal cannot fail for a string.
	if err != nil {
		return []byte(`""`)
	}
	return text
}
