package doccheck

import (
	"fmt"
	"regexp"
	"strings"
)

var (
	heading     = regexp.MustCompile(`^#{1,6} +(.*)`)
	codeSpan    = regexp.MustCompile("`([^`]+)`")
	linkTarget  = regexp.MustCompile(`\]\(([^)\s]+)[^)]*\)`)
	otherTarget = regexp.MustCompile(`(?m)(?:^\[[^]^]+\]: +|<(?:img|a) [^>]*(?:src|href)=")([^"\s]+)`)
	notInAnchor = regexp.MustCompile(`[^\pL\pN_ -]`)
)

// page holds the parts of a Markdown file that are checked.
type page struct {
	anchors map[string]bool
	links   []string
	code    []string // code spans and lines of code blocks
}

func parsePage(text string) *page {
	p := &page{anchors: map[string]bool{}}
	var fenced bool
	var paragraph string
	for line := range strings.SplitSeq(strings.ReplaceAll(text, "\\\n", " ")+"\n", "\n") {
		trimmed := strings.TrimSpace(line)
		switch {
		case strings.HasPrefix(trimmed, "```"):
			fenced = !fenced
		case fenced, paragraph == "" && strings.HasPrefix(line, "    "):
			p.code = append(p.code, trimmed)
		case trimmed == "":
			p.addParagraph(paragraph)
			paragraph = ""
		default:
			if m := heading.FindStringSubmatch(line); m != nil {
				p.addHeading(m[1])
			}
			paragraph += trimmed + "\n"
		}
	}
	return p
}

func (p *page) addParagraph(text string) {
	for _, span := range captures(codeSpan, text) {
		p.code = append(p.code, strings.NewReplacer("\n", " ", `\|`, "|").Replace(span))
	}
	text = codeSpan.ReplaceAllString(text, "")
	p.links = append(p.links, captures(linkTarget, text)...)
	p.links = append(p.links, captures(otherTarget, text)...)
}

// addHeading derives the anchor as GitHub does.
func (p *page) addHeading(title string) {
	title = strings.ToLower(strings.TrimSpace(linkTarget.ReplaceAllString(title, "")))
	base := strings.ReplaceAll(notInAnchor.ReplaceAllString(title, ""), " ", "-")
	anchor := base
	for i := 1; p.anchors[anchor]; i++ {
		anchor = fmt.Sprintf("%s-%d", base, i)
	}
	p.anchors[anchor] = true
}

// captures returns the first group of every match.
func captures(re *regexp.Regexp, text string) (out []string) {
	for _, m := range re.FindAllStringSubmatch(text, -1) {
		out = append(out, m[1])
	}
	return out
}
