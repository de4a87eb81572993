package topic

import (
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/pubsub/subject"
)

var subjects = map[string]string{
	"a/b": "a.b", "/a": "/.a", "a/": "a./", "/": "/./", "a//b": "a./.b", "a.b": "a//b", "a/./b": "a.//.b", "spBv1.0/g": "spBv1//0.g",
	"a%20b": "a%20b", "living room/lamp": "living/20room.lamp", "*/>": "/2A./3E", "a*": "a*", "\t\n\f\r\x7f": "/09/0A/0C/0D/7F", ".20": "//20",
}

//
func TestSubjectOfTopic(t *testing.T) {
	for name, want := range subjects {
		if got := string(AppendSubject(nil, []byte(name))); got != want {
			t.Errorf("%q becomes %q, want %q", name, got, want)
		}
	}
}

// An empty topic in the table stands for one that is not valid.
func TestTopicOfForeignSubject(t *testing.T) {
	for subj, want := range map[string]string{"a/b": "ab", "a///b": "a.b", "a/2": "a2", "/": "", "a.+": "", "#": "", "a\x00": "", "\xff": ""} {
		if got := AppendFromSubject(nil, []byte(subj)); Valid(got) != (want != "") || (want != "" && string(got) != want) {
			t.Errorf("%q becomes %q, want %q", subj, got, want)
		}
	}
}

//
func TestFilterSubject(t *testing.T) {
	for filter, want := range map[string]string{"#": ">", "+/a/#": "*.a.>", "/+": "/.*", "*": "/2A", "a/#/b": "", "a+": "", "a#": "", "#/": ""} {
		if got, ok := FilterToSubject([]byte(filter)); got != want || ok != (want != "") {
			t.Errorf("%q becomes %q, want %q", filter, got, want)
		}
	}
}

// Every topic and filter has a valid subject, and comes back unchanged.
func FuzzRoundTrip(f *testing.F) {
	for name := range subjects {
		f.Add(name)
	}
	f.Add("+/a/#")
	f.Fuzz(func(t *testing.T, name string) {
		if s, ok := FilterToSubject([]byte(name)); ok && SubjectToFilter(s) != name {
			t.Errorf("the filter %q comes back as %q", name, SubjectToFilter(s))
		}
		if !Valid([]byte(name)) {
			return
		}
		if s := AppendSubject(nil, []byte(name)); !subject.ValidLiteral(s) || string(AppendFromSubject(nil, s)) != name {
			t.Errorf("%q becomes %q, and comes back as %q", name, s, AppendFromSubject(nil, s))
		}
	})
}

// AppendSubject has a shortcut that FilterToSubject lacks.
func TestTopicAndFilterHaveTheSameSubject(t *testing.T) {
	for c := range 256 {
		if c == '+' || c == '#' {
			continue
		}
		for _, pattern := range []string{"?", "a?", "?a", "a?b", "a/?", "?/a", "a/?/b"} {
			name := strings.Replace(pattern, "?", string([]byte{byte(c)}), 1)
			want, _ := FilterToSubject([]byte(name))
			if got := AppendSubject([]byte("x."), []byte(name)); string(got) != "x."+want {
				t.Errorf("the topic %q has the subject %q, want %q", name, got[2:], want)
			}
		}
	}
}
