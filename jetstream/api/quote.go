package api

import "encoding/json"

// QuoteJSON returns s as a JSON string.
func QuoteJSON(s string) []byte {
	text, err := json.Marshal(s)
	if err != nil { // a string always encodes
		return []byte(`""`)
	}
	return text
}
