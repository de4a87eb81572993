package assets

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// files maps the text of a file to its requests as account:subject, or to a part of its error.
var files = map[string]string{
	"{\"streams\": [{\"name\": \"A\"}],\n\"streams\": [{\"name\": \"B\"}]}": `line 2: "streams" appears twice`,

	`{"name":"A"}`: ":STREAM.CREATE.A",
	"\ufeff{\"name\":\"A\"}\r\n{\"bucket\":\"b\"}\r\n":                            ":STREAM.CREATE.A :STREAM.CREATE.KV_b",
	"\xff\xfe" + strings.Join(strings.Split(`{"name":"A"}`, ""), "\x00") + "\x00": ":STREAM.CREATE.A",

	`[{"stream_name":"A","config":{"durable_name":"c"}}, {"config":{"name":"A"},"state":{}}]`: ":STREAM.CREATE.A :CONSUMER.CREATE.A.c",
	`{"account":"X","streams":[{"name":"A","consumers":[{"durable_name":"c"}]}]}`:             "X:STREAM.CREATE.A X:CONSUMER.CREATE.A.c",
	`{"object_stores":[{"bucket":"o","account":"Y"}],"buckets":[{"name":"b"}]}`:               ":STREAM.CREATE.KV_b Y:STREAM.CREATE.OBJ_o",

	"":                             "streams.json: the file is empty",
	"[\n{\"name\":\"A\"},\n]":      "streams.json: line 3: not valid JSON",
	"[\n{":                         "line 2: the file is cut off",
	"[\n{\"name\":\"A.B\"}]":       `line 2: a stream needs a valid "name"`,
	`{"name":"A","subject":"a"}`:   `"subject"`,
	`{"stream":[]}`:                `unknown key "stream"`,
	`{"streams":{}}`:               "must be an array",
	`[[]]`:                         "must be a JSON object",
	`{"consumers":[{"name":"c"}]}`: `"stream_name"`,
	`{"bucket":"b","history":65}`:  "between 1 and 64",

	"{\"streams\":[{\"name\":\"A\"},{\n\"max_age\":\"1h\",\n\"name\":\"B\"}]}":   "line 2: stream: ",
	"{\"name\":\"A\"}\n{\"name\":\"B\",\n\"retention\":\"some\"\n}":              "line 3: stream: ",
	"{\"config\":{\"name\":\"A\",\"placement\":{\"tags\":[\"a\",\n1,\n\"b\"]}}}": "line 2: stream: ",
	"{\n\"history\":65,\n\"bucket\":\"b\"}":                                      "line 2: bucket b: ",
	"{\"subjects\":[\"a\"],\n\"name\":\"A.B\"\n}":                                "line 2: a stream needs",
	"{\"name\":\"A\",\"consumers\":[{\"name\":\"c\",\n\"typo\":1\n}]}":           "line 2: consumer: ",
	"{\"streams\":[{\"name\":\"A\",\"metadata\":{}},\n{}]}":                      "line 2: a stream needs",
}

func TestReadFile(t *testing.T) {
	name := filepath.Join(t.TempDir(), "streams.json")
	for text, want := range files {
		os.WriteFile(name, []byte(text), 0o600)
		requests, err := ReadFile(name)
		var got []string
		for _, r := range requests {
			got = append(got, r.Account+":"+strings.TrimPrefix(r.Subject, "$JS.API."))
		}
		if (err == nil && strings.Join(got, " ") != want) || (err != nil && !strings.Contains(err.Error(), want)) {
			t.Errorf("%q: got %q, %v; want %s", text, got, err, want)
		}
	}
}

func FuzzParse(f *testing.F) {
	for text := range files {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		requests, _ := parse(text)
		for _, r := range requests {
			if !json.Valid(r.Body) || strings.ContainsAny(r.Subject, " \r\n*>") {
				t.Errorf("request to %q: %s", r.Subject, r.Body)
			}
		}
	})
}
