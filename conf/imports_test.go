package conf

import (
	"strings"
	"testing"
)

// If several exports cover an import, the one with the most specific subject decides, regardless of their order. If a
// subject is exported twice, the accounts on either list may import it.
func TestNarrowestExportDecides(t *testing.T) {
	for _, c := range []struct{ exports, subj, refused string }{
		{`{X: "a.*"}, {X: a.b, accounts: [B]}`, "a.b", "C"},
		{`{X: a.b, accounts: [B]}, {X: "a.*"}`, "a.b", "C"},
		{`{X: "a.>"}, {X: "a.*", accounts: [B]}`, "a.b", "C"},
		{`{X: "a.*", accounts: [B]}, {X: a.b}`, "a.b", ""},
		{`{X: "a.*", accounts: [B]}, {X: a.b}`, "a.*", "C"},
		{`{X: a, accounts: [B]}, {X: a, accounts: [C]}`, "a", ""},
		{`{X: a, accounts: [B]}, {X: a}`, "a", "C"},
		{`{X: a}, {X: a, accounts: [B]}`, "a", "C"},
		{`{X: a, accounts: []}`, "a", ""},
		{`{X: "a.*", account_token_position: 2, accounts: [C]}`, "a.B", "C"},
		{`{X: "a.*", account_token_position: 2}, {X: "a.*"}`, "a.B", "C"},
		{`{X: ">"}, {X: "*.b", accounts: [B]}, {X: "a.*", accounts: [C]}`, "a.b", "B"},
	} {
		for _, word := range []string{"stream", "service"} {
			exports := strings.ReplaceAll(c.exports, "X", word)
			for importer, other := range map[string]string{"B": "C", "C": "B"} {
				got := problemsOf(t, `accounts {A {exports: [`+exports+`]}, `+other+` {}, `+importer+` {imports: [{`+
					word+`: {account: A, subject: "`+c.subj+`"}}]}}`)
				if refused := strings.HasSuffix(got, word+" import not authorized"); refused != (importer == c.refused) || (!refused && got != "") {
					t.Errorf("%s: import of %q by %s: %s", exports, c.subj, importer, got)
				}
			}
		}
	}
}

// Imports form a cycle only if a message would return to an account under its original subject. An account may import
// from itself to give a subject an alias.
func TestImportCycles(t *testing.T) {
	two := func(a, b string) string {
		return `A {exports: [{X: a}], imports: [{X: {account: B, subject: b}, to: ` + a +
			`}]}, B {exports: [{X: b}], imports: [{X: {account: A, subject: a}, to: ` + b + `}]}`
	}
	own := func(imports string) string { return `A {exports: [{X: ">"}], imports: [` + imports + `]}` }
	for _, c := range []struct{ accounts, closes string }{
		{two("a", "b"), "a"}, {two("x", "b"), ""}, {two("a", "y"), ""}, {two("x", "y"), ""},
		{own(`{X: {account: A, subject: a}}`), ""}, {own(`{X: {account: A, subject: a}, to: b}`), ""},
		{own(`{X: {account: A, subject: a}, to: b}, {X: {account: A, subject: b}, to: a}`), "b"},
		{own(`{X: {account: A, subject: "a.*"}, to: "a.x.*"}`), ""},
	} {
		for _, word := range []string{"stream", "service"} {
			want := ""
			if c.closes != "" {
				want = `x.conf:1:0: Error adding ` + word + ` import "` + c.closes + `": import forms a cycle`
			}
			accounts := strings.ReplaceAll(c.accounts, "X", word)
			if got, _, _ := strings.Cut(problemsOf(t, "accounts {"+accounts+"}"), "\n"); got != want {
				t.Errorf("%s: %s, want %s", accounts, got, want)
			}
		}
	}
}
