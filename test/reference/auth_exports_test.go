package reference_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// exportScenarios compare which imports an account may have, and what they carry. E exports, I imports, and C is a
// third account.
func exportScenarios() (scenarios []scenario) {
	for name, c := range map[string]struct{ exports, imported string }{
		"private-other":           {`{KIND: "x.>", accounts: [C]}`, "x.>"},
		"private-wider":           {`{KIND: "x.I.>", accounts: [I]}`, "x.>"},
		"private-in-public":       {`{KIND: "x.>"}, {KIND: "x.C.>", accounts: [C]}`, "x.C.>"},
		"public-over-private":     {`{KIND: "x.>"}, {KIND: "x.C.>", accounts: [C]}`, "x.>"},
		"public-in-private":       {`{KIND: "x.>", accounts: [C]}, {KIND: "x.I.>"}`, "x.I.>"},
		"twice-private-first":     {`{KIND: "x.>", accounts: [C]}, {KIND: "x.>"}`, "x.>"},
		"twice-public-first":      {`{KIND: "x.>"}, {KIND: "x.>", accounts: [C]}`, "x.>"},
		"twice-private":           {`{KIND: "x.>", accounts: [I]}, {KIND: "x.>", accounts: [C]}`, "x.>"},
		"twice-list-and-position": {`{KIND: "x.*.>", accounts: [I]}, {KIND: "x.*.>", account_token_position: 2}`, "x.C.>"},
		"empty-list":              {`{KIND: "x.>", accounts: []}`, "x.>"},
		"star-to-rest":            {`{KIND: "x.*"}`, "x.>"},
		"position-own":            {`{KIND: "x.*.>", account_token_position: 2}`, "x.I.>"},
		"position-other":          {`{KIND: "x.*.>", account_token_position: 2}`, "x.C.>"},
		"position-wildcard":       {`{KIND: "x.*.>", account_token_position: 2}`, "x.*.>"},
		"position-and-list":       {`{KIND: "x.*.>", account_token_position: 2, accounts: [C]}`, "x.I.>"},
		"position-in-list":        {`{KIND: "x.*.>", account_token_position: 2, accounts: [I]}`, "x.C.>"},
		"position-beyond":         {`{KIND: "x.>", account_token_position: 2}`, "x.C.>"},
	} {
		config := fmt.Sprintf(`accounts {
			E { users: [{user: e, password: pw}], exports: [%s] }
			I { users: [{user: i, password: pw}], imports: [{KIND: {account: E, subject: %q}}] }
			C {}
		}`, c.exports, c.imported)
		for _, kind := range []jwt.ExportType{jwt.Stream, jwt.Service} {
			scenarios = append(scenarios, scenario{name: "export/" + kind.String() + "-" + name, play: func(r *run) {
				n := r.start("s", strings.ReplaceAll(config, "KIND", kind.String()))
				r.note("import", "carries", r.imported(kind, n.connect(as("e")), n.connect(as("i")), "x.I.a", "x.C.a", "x.a"))
			}})
		}
	}
	scenarios = append(scenarios, scenario{name: "export/share", play: playShare})
	return slices.Concat(scenarios, activationScenarios(jwt.Stream), activationScenarios(jwt.Service))
}

// imported returns the subjects that an import carries.
func (r *run) imported(kind jwt.ExportType, exporter, importer *nats.Conn, subjects ...string) string {
	if kind == jwt.Service {
		return r.carriedHere(importer, exporter, "x.>", subjects...)
	}
	return r.carriedHere(exporter, importer, "x.>", subjects...)
}

// playShare notes what a service learns about a requester while reloads turn share on and off.
func playShare(r *run) {
	config := func(share bool) string {
		return fmt.Sprintf(`accounts {
			E { users: [{user: e, password: pw}], exports: [{service: x, accounts: [I]}] }
			I { users: [{user: i, password: pw}], imports: [{service: {account: E, subject: x}, share: %v}] }
		}`, share)
	}
	n := r.start("s", config(false))
	requests := harness.Subscribe(r.t, n.connect(as("e")), "x")
	requester := n.connect(as("i"), nats.Name("n"))
	for i, share := range []bool{false, true, false} {
		n.reload(config(share))
		harness.PublishMsg(r.t, requester, &nats.Msg{Subject: "x", Reply: "r"})
		var info map[string]any
		testutil.Check(r.t, json.Unmarshal([]byte(harness.Next(r.t, requests).Header.Get("Nats-Request-Info")), &info))
		delete(info, "rtt") // it is there once it has been measured
		r.note("fields", fmt.Sprint(i, " ", share), listOf(slices.Collect(maps.Keys(info))))
	}
}

var exporterKey, importerKey = newAccountKey("E"), newAccountKey("I")

// activation is an import between accounts of an operator.
type activation struct {
	export  jwt.Export
	subject jwt.Subject
	token   string
	later   *jwt.Export // replaces the export
}

func activations(kind jwt.ExportType) map[string]activation {
	token := func(issuer *key, edit func(*jwt.ActivationClaims)) string {
		c := jwt.NewActivationClaims(importerKey.id)
		c.ImportSubject, c.ImportType = "x.>", kind
		if edit != nil {
			edit(c)
		}
		return testutil.Must(c.Encode(issuer))
	}
	forExporter := func(c *jwt.ActivationClaims) { c.IssuerAccount = exporterKey.id }
	own, foreign := jwt.Subject("x."+importerKey.id+".a"), jwt.Subject("x."+accountA.id+".a")
	private, public := jwt.Export{Subject: "x.>", TokenReq: true}, jwt.Export{Subject: "x.>"}
	position := jwt.Export{Subject: "x.*.a", AccountTokenPosition: 2}
	privatePosition := jwt.Export{Subject: "x.*.a", AccountTokenPosition: 2, TokenReq: true}
	revoked := jwt.Export{Subject: "x.>", Revocations: jwt.RevocationList{importerKey.id: time.Now().Add(time.Hour).Unix()}}
	right := token(exporterKey, nil)
	return map[string]activation{
		"right":              {private, "x.>", right, nil},
		"none":               {private, "x.>", "", nil},
		"for-another":        {private, "x.>", token(exporterKey, func(c *jwt.ActivationClaims) { c.Subject = accountA.id }), nil},
		"by-importer":        {private, "x.>", token(importerKey, nil), nil},
		"claims-exporter":    {private, "x.>", token(accountA, forExporter), nil},
		"by-operator":        {private, "x.>", token(operatorKey, forExporter), nil},
		"narrower":           {private, "x.>", token(exporterKey, func(c *jwt.ActivationClaims) { c.ImportSubject = "x.a" }), nil},
		"other-kind":         {private, "x.>", token(exporterKey, func(c *jwt.ActivationClaims) { c.ImportType = jwt.Stream + jwt.Service - kind }), nil},
		"public-revoked":     {revoked, "x.>", "", nil},
		"position-own":       {position, own, "", nil},
		"position-other":     {position, foreign, "", nil},
		"position-wildcard":  {position, "x.*.a", "", nil},
		"position-no-token":  {privatePosition, own, "", nil},
		"position-by-token":  {privatePosition, foreign, token(exporterKey, func(c *jwt.ActivationClaims) { c.ImportSubject = foreign }), nil},
		"becomes-private":    {public, "x.>", "", &private},
		"becomes-public":     {private, "x.>", "", &public},
		"becomes-narrow":     {private, "x.>", right, &jwt.Export{Subject: "x.a", TokenReq: true}},
		"becomes-positioned": {public, foreign, "", &position},
	}
}

func activationScenarios(kind jwt.ExportType) (scenarios []scenario) {
	exporting := func(export jwt.Export) string {
		export.Type = kind
		return accountJWT(exporterKey, func(c *jwt.AccountClaims) { c.Exports.Add(&export) })
	}
	subjects := []string{"x." + importerKey.id + ".a", "x." + accountA.id + ".a", "x.a"}
	for name, a := range activations(kind) {
		scenarios = append(scenarios, scenario{name: "activation/" + kind.String() + "-" + name, play: func(r *run) {
			importing := accountJWT(importerKey, func(c *jwt.AccountClaims) {
				c.Imports.Add(&jwt.Import{Account: exporterKey.id, Subject: a.subject, Type: kind, Token: a.token})
			})
			n := r.start("s", operatorMode(fullResolver, backdated(exporting(a.export)), importing))
			exporter, importer := n.connect(asUserOf(exporterKey, nil)), n.tryConnect(asUserOf(importerKey, nil))
			if importer == nil {
				r.note("import", "carries", "the importer is refused")
				return
			}
			r.note("import", "carries", r.imported(kind, exporter, importer, subjects...))
			if a.later != nil {
				n.askAsSystem("$SYS.REQ.CLAIMS.UPDATE", exporting(*a.later))
				r.note("import", "carries later", r.imported(kind, exporter, importer, subjects...))
			}
		}})
	}
	return scenarios
}
