package lint

import (
	"fmt"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode"
)

var (
	fencedCode  = regexp.MustCompile("(?ms)^[ \t]*```.*?^[ \t]*```")
	codeSpan    = regexp.MustCompile("``.+?``|`[^`\n]+`")
	headingLine = regexp.MustCompile(`(?m)^#{1,6} +(.+)$`)
	inlineLink  = regexp.MustCompile(`\[([^\]]*)\]\([^)]*\)`)
	// linkTarget matches inline links, link definitions, and the links and images of HTML.
	linkTarget = regexp.MustCompile(`(?m)\]\(([^)\s]+)(?: "[^"]*")?\)|^\[[^\]]+\]: +(\S+)$|\b(?:href|src)="([^"]+)"`)
)

// markdownAnchors returns the anchors that GitHub generates for the headings of a page.
func markdownAnchors(page string) []string {
	var anchors []string
	seen := make(map[string]int)
	for _, heading := range headingLine.FindAllStringSubmatch(fencedCode.ReplaceAllString(page, ""), -1) {
		slug := strings.Map(func(r rune) rune {
			switch {
			case r == ' ':
				return '-'
			case r == '-' || r == '_' || unicode.IsLetter(r) || unicode.IsDigit(r):
				return unicode.ToLower(r)
			}
			return -1
		}, inlineLink.ReplaceAllString(strings.TrimSpace(heading[1]), "$1"))
		anchor := slug
		if n := seen[slug]; n > 0 {
			anchor = fmt.Sprintf("%s-%d", slug, n)
		}
		seen[slug]++
		anchors = append(anchors, anchor)
	}
	return anchors
}

// markdownLinks returns the link targets of a page, except those in fenced code and code spans.
func markdownLinks(page string) []string {
	prose := codeSpan.ReplaceAllString(fencedCode.ReplaceAllString(page, ""), "")
	var targets []string
	for _, m := range linkTarget.FindAllStringSubmatch(prose, -1) {
		targets = append(targets, m[1]+m[2]+m[3])
	}
	return targets
}

// Every relative link in a Markdown file leads to a file that exists, and its anchor to a heading there.
func TestMarkdownLinksResolve(t *testing.T) {
	pages := slices.DeleteFunc(textFiles(t), func(f textFile) bool { return path.Ext(f.path) != ".md" })
	anchors := make(map[string][]string)
	for _, page := range pages {
		anchors[page.path] = markdownAnchors(string(page.data))
	}
	checked := 0
	for _, page := range pages {
		for _, link := range markdownLinks(string(page.data)) {
			u, err := url.Parse(link)
			if err != nil {
				t.Errorf("%s: %v", page.path, err)
				continue
			}
			if u.Scheme != "" || u.Host != "" {
				continue
			}
			checked++
			target := page.path
			if u.Path != "" {
				target = path.Join(path.Dir(page.path), u.Path)
			}
			if _, err := os.Stat(filepath.Join(root(t), target)); err != nil || !filepath.IsLocal(target) {
				t.Errorf("%s: link to %s: the repository has no %s", page.path, link, target)
			} else if u.Fragment != "" && path.Ext(target) == ".md" && !slices.Contains(anchors[target], u.Fragment) {
				t.Errorf("%s: link to %s: %s has no such heading", page.path, link, target)
			}
		}
	}
	if checked == 0 {
		t.Error("found no relative links")
	}
}

func TestMarkdownLinksAndAnchors(t *testing.T) {
	const page = "# A `b_c`, d?\n## 4.3 [Two](two.md#x) words\n# Again\n# Again\n" +
		"```\n# comment\n[no](fenced.md)\n```\n" +
		"`[no](span.md)` [`code`](a.md) ![image](b.svg \"title\") <img src=\"c.png\">\n[name]: d.md\n"
	wantAnchors := []string{"a-b_c-d", "43-two-words", "again", "again-1"}
	if got := markdownAnchors(page); !slices.Equal(got, wantAnchors) {
		t.Errorf("anchors %q, want %q", got, wantAnchors)
	}
	wantLinks := []string{"two.md#x", "a.md", "b.svg", "c.png", "d.md"}
	if got := markdownLinks(page); !slices.Equal(got, wantLinks) {
		t.Errorf("links %q, want %q", got, wantLinks)
	}
}
