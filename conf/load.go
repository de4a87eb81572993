package conf

import (
	"fmt"
	"slices"

	"github.com/midge-nats/midge/conf/internal/conflang"
)

// Load reads a configuration file. If the file could be parsed but is invalid, the error
// is an *Errors with all problems.
func Load(name string) (*Options, *Report, error) {
	t, err := conflang.ParseFile(name)
	if err != nil {
		return nil, nil, err
	}
	return decode(t, name)
}

// Parse reads a configuration from a string. Error messages use name as the file name.
func Parse(text, name string) (*Options, *Report, error) {
	t, err := conflang.ParseText(text, name)
	if err != nil {
		return nil, nil, err
	}
	return decode(t, name)
}

func decode(t *tree, name string) (*Options, *Report, error) {
	return decodeIntoOptions(&Options{Logtime: true, JetStreamStrict: true}, t, name)
}

// decodeIntoOptions decodes the parsed file t into o. Options that the file does not set keep the values that they have
// in o.
func decodeIntoOptions(o *Options, t *tree, name string) (*Options, *Report, error) {
	digest, err := t.Digest()
	if err != nil {
		return nil, nil, err
	}
	o.ConfigFile, o.Digest = name, digest
	d := &decoder{o: o, report: &Report{Digest: digest}}
	if len(t.Fields) == 0 {
		d.report.Warnings = append(d.report.Warnings, Problem{Text: fmt.Sprintf("%s: config has no values or is empty", name)})
	}
	for _, at := range t.SurplusBraces {
		d.report.Notes = append(d.report.Notes, Problem{Pos: Pos(at), Text: "'}' closes nothing, and is ignored"})
	}
	d.refusePostQuantumKeys(&node{Value: t})
	d.removeNulls(name, &node{Value: t}, false)
	o.positions = optionPositions{}
	o.positions.add("", t, maxOptionPathDepth)
	if len(d.problems) == 0 { // the options would only call such values invalid
		decodeBlock(d, topLevelFields, d.o, t, unknownField)
		d.runFinalChecks()
	}
	redactProblems(d.problems, d.report.Warnings, d.report.Notes)
	if len(d.problems) > 0 {
		return nil, d.report, &Errors{d.problems}
	}
	ineffective := o.findIneffectiveOptions()
	o.Notes = slices.Clone(d.report.Notes)
	d.report.Notes = slices.Concat(d.report.Notes, ineffective.notes, ineffective.warnings)
	return d.o, d.report, nil
}
