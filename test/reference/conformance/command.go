package conformance

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// maxOutputLines is the maximum number of lines of a command's stdout or stderr in an outcome.
const maxOutputLines = 40

// cliSpec describes a step that runs the server binary as a command, for example with --help.
type cliSpec struct {
	Args  []string          `json:"args"`
	Env   map[string]string `json:"env"`
	Match []string          `json:"match"`
	Sort  bool              `json:"sort"`
	Until string            `json:"until"`
	End   string            `json:"end"`
	Files []string          `json:"files"`
	After []string          `json:"after"`
}

type logSpec struct {
	Server string   `json:"server"`
	Match  []string `json:"match"`
	Sort   bool     `json:"sort"`
}

type fileSpec struct {
	Path  string   `json:"path"`
	Pick  []string `json:"pick"`
	Match []string `json:"match"`
}

// runCommand runs the program and returns its exit code, output and files.
func (r *scenarioRun) runCommand(spec cliSpec) any {
	r.serial++
	stdout, stderr := r.path(fmt.Sprintf("%d.stdout", r.serial)), r.path(fmt.Sprintf("%d.stderr", r.serial))
	p := r.launch(r.programs.main, spec.Args, spec.Env, stdout, stderr)
	pid := p.cmd.Process.Pid
	shown := make(map[string]any)
	if spec.Until != "" {
		ready := regexp.MustCompile(r.expandTemplate(spec.Until))
		r.await(func() error {
			if output := readText(stdout) + readText(stderr); p.running() && !ready.MatchString(output) {
				return fmt.Errorf("the output does not match %q:\n%s", ready, output)
			}
			return nil
		})
		shown["was"] = "exited"
		if p.running() {
			shown["was"] = "ready"
			r.awaitFiles(spec.Files)
		}
	} else if !closesBeforeTimeout(p.ended) {
		r.fatalf("still running:\n%s%s", readText(stdout), readText(stderr))
	}
	r.addMatchingFiles(shown, "files", spec.Files, pid)
	shown["exit"] = r.stop(p, endSignals[cmp.Or(spec.End, "term")])
	r.addMatchingFiles(shown, "after", spec.After, pid)
	for key, file := range map[string]string{"stdout": stdout, "stderr": stderr} {
		if lines := r.outputLines(spec, readText(file), pid); len(lines) > 0 {
			shown[key] = lines
		}
	}
	return shown
}

// awaitFiles waits until each pattern matches a file that is not empty.
func (r *scenarioRun) awaitFiles(patterns []string) {
	for _, pattern := range patterns {
		r.await(func() error {
			if names := r.glob(pattern); len(names) == 0 || readText(names[0]) == "" {
				return fmt.Errorf("no file %s", pattern)
			}
			return nil
		})
	}
}

func (r *scenarioRun) addMatchingFiles(shown map[string]any, key string, patterns []string, pid int) {
	files := make(map[string]any)
	for _, pattern := range patterns {
		files[pattern] = r.matchingFiles(fileSpec{Path: pattern}, pid)
		shown[key] = files
	}
}

func (r *scenarioRun) outputLines(spec cliSpec, output string, pid int) []string {
	lines := r.matchingLines(output, spec.Match, pid)
	for i, line := range lines {
		if !ipv4Address.MatchString(line) { // an IPv4 address would be mistaken for a version
			lines[i] = versionNumber.ReplaceAllString(line, "<version>")
		}
		if spec.Sort {
			lines[i] = strings.TrimPrefix(lines[i], "<bin>: ") // only the first line has the prefix
		}
	}
	if spec.Sort {
		slices.Sort(lines)
	}
	if len(lines) > maxOutputLines {
		return append(lines[:maxOutputLines], "...")
	}
	return lines
}

func (r *scenarioRun) glob(pattern string) []string {
	names, err := filepath.Glob(r.path(r.expandTemplate(pattern)))
	r.check(err)
	return names
}

// matchingFiles returns the normalized names and contents of the files that match spec.Path. If a command rather than a
// server wrote the files, pid is that command's process id.
func (r *scenarioRun) matchingFiles(spec fileSpec, pid int) any {
	var files []any
	for _, name := range r.glob(spec.Path) {
		text, err := os.ReadFile(name)
		if err != nil {
			return "unreadable"
		}
		file := map[string]any{"name": r.normalizeText(filepath.Base(name))}
		if v, err := decode([]byte(r.normalizeText(string(text)))); err == nil && looksLikeObjectOrArray(text) {
			if len(spec.Pick) > 0 {
				v = selectPaths(v, spec.Pick)
			}
			file["json"] = v
		} else {
			file["lines"] = r.matchingLines(string(text), spec.Match, pid)
			if spec.Match == nil && len(text) > 0 && text[len(text)-1] != '\n' {
				file["no_newline"] = true
			}
		}
		files = append(files, file)
	}
	if files == nil {
		return "none"
	}
	return files
}

// readNewLogLines returns the lines that a server has logged since the last log step.
func (r *scenarioRun) readNewLogLines(spec logSpec) any {
	if len(spec.Match) == 0 {
		spec.Match = []string{`Reload|reload`, `\[ERR\]`, `\[FTL\]`}
	}
	s := r.server(spec.Server)
	text := s.log()
	s.logReadBytes = strings.LastIndexByte(text, '\n') + 1
	lines := r.matchingLines(text[s.logShownBytes:s.logReadBytes], spec.Match, 0)
	if spec.Sort {
		slices.Sort(lines)
	}
	return append([]string{}, lines...)
}

// advanceLogOffset makes the next log step start where this one has ended.
func (s *server) advanceLogOffset() { s.logShownBytes = s.logReadBytes }

// These expressions match output that differs from run to run.
var (
	logPrefix     = regexp.MustCompile(`^\[\d+\] (\d{4}/\d\d/\d\d \d\d:\d\d:\d\d\.\d+ )?`)
	connLabel     = regexp.MustCompile(`127\.0\.0\.1:\d+ - [a-z]+:\d+`)
	portsFileName = regexp.MustCompile(`[A-Za-z0-9.-]+_\d+\.ports`)
	localAddress  = regexp.MustCompile(`\b(127\.0\.0\.1|0\.0\.0\.0):\d{4,5}\b`)
	configDigest  = regexp.MustCompile(`sha256:[0-9a-f]{64}`)
	versionNumber = regexp.MustCompile(`\bv?\d+\.\d+\.\d+(-[0-9A-Za-z.]+)?\b`)
	ipv4Address   = regexp.MustCompile(`\b\d+\.\d+\.\d+\.\d+\b`)
)

// matchingLines returns the non-empty lines of a text, normalized. If expressions are given, a line must match one of
// them.
func (r *scenarioRun) matchingLines(text string, match []string, pid int) (matchingLines []string) {
	wanted := regexp.MustCompile(strings.Join(match, "|"))
	pids := map[string]string{strconv.Itoa(pid): "<pid>"}
	for name, s := range r.servers {
		pids[s.variables["pid"]] = "<" + name + ".pid>"
	}
	for line := range strings.Lines(r.normalizeText(text)) {
		line = logPrefix.ReplaceAllString(strings.TrimRight(line, "\r\n"), "")
		if strings.TrimSpace(line) != "" && wanted.MatchString(line) {
			matchingLines = append(matchingLines, cmp.Or(pids[line], line))
		}
	}
	return matchingLines
}

// normalizeText replaces the parts of text that vary between runs with placeholders: the working directory, ports,
// digests, server ids and the program name.
func (r *scenarioRun) normalizeText(text string) string {
	text = strings.NewReplacer(r.dir+"/", "", r.dir, ".", r.programs.main, "<bin>").Replace(text)
	text = connLabel.ReplaceAllString(text, "<conn>")
	text = portsFileName.ReplaceAllString(text, "<bin>_<pid>.ports")
	text = localAddress.ReplaceAllStringFunc(text, r.normalizeAddress)
	text = configDigest.ReplaceAllString(text, "<digest>")
	text = serverID.ReplaceAllString(text, "<server id>")
	program := regexp.MustCompile(`\b(` + regexp.QuoteMeta(filepath.Base(r.programs.main)) + `|midge|nats-server)\b`)
	return program.ReplaceAllString(text, "<bin>")
}

// normalizeAddress replaces the port in an address with the name of its server and listener.
func (r *scenarioRun) normalizeAddress(address string) string {
	host, port, _ := strings.Cut(address, ":")
	for _, variables := range r.variables {
		for _, listener := range listeners {
			name := variables["name"]
			if strings.HasSuffix(variables[listener], ":"+port) {
				return fmt.Sprintf("%s:<%s.%s>", host, cmp.Or(r.normalizer.roles[name], name), listener)
			}
		}
	}
	return host + ":<port>"
}
