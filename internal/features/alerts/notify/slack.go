package notify

import (
	"strings"
)

// slackSectionMax is the limit of a section's text, in characters.
const slackSectionMax = 3000

// slackBlocksMax is the limit of a message.
const slackBlocksMax = 50

var slackEscaper = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;")

// slackBody puts all text but the link in plain_text sections, in which Slack interprets no markup, mention or link. The top-level
// text is only the preview.
func slackBody(m *message) map[string]any {
	title := slackEscaper.Replace(m.Title)
	sections := []string{title, ""}
	for line := range strings.Lines(slackEscaper.Replace(m.Text)) {
		if len(sections[len(sections)-1])+len(line) > slackSectionMax {
			sections = append(sections, "")
		}
		sections[len(sections)-1] += line
	}
	sections = sections[:min(len(sections), slackBlocksMax-1)]
	blocks := make([]any, len(sections))
	for i, text := range sections {
		blocks[i] = map[string]any{"type": "section", "text": map[string]any{"type": "plain_text", "text": text, "emoji": false}}
	}
	if m.URL != "" {
		link := map[string]any{"type": "mrkdwn", "text": "<" + slackEscaper.Replace(m.URL) + "|Open in Sluice>", "verbatim": true}
		blocks = append(blocks, map[string]any{"type": "section", "text": link})
	}
	return map[string]any{"text": title, "mrkdwn": false, "unfurl_links": false, "unfurl_media": false, "blocks": blocks}
}
