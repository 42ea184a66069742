// SPDX-License-Identifier: Apache-2.0

package sender

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"net/url"
	"path"
	"regexp"
	"strings"
	"time"
)

var (
	opsgenieID       = regexp.MustCompile(`^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$`)
	opsgeniePriority = regexp.MustCompile(`^(P[1-5])?$`)
)

// incidentKind returns Messages if the URL fixes the key: all workloads then share an incident, which no single recovery may resolve.
func incidentKind(fixedKey string) Kind {
	if fixedKey != "" {
		return Messages
	}
	return Incidents
}

// pagerDuty is pagerduty://events.pagerduty.com/INTEGRATION_KEY, for the Events API v2. A summary takes 1,024 characters.
func pagerDuty(a *address) *Service {
	key := a.segments(1)[0]
	a.require(len(key) == 32, "the form is pagerduty://events.pagerduty.com/KEY, with an integration key of 32 characters")
	endpoint, fixedKey := a.origin()+"/v2/enqueue", a.option("dedup_key")
	// The API rejects an event with any other value, even one in another case, and that would show only at the first failure.
	action, severity := a.choice("action", "trigger", "acknowledge", "resolve"), a.choice("severity", "error", "critical", "warning", "info")
	source, client, clientURL := a.option("source"), a.option("client"), a.option("client_url")
	var details any
	if json.Unmarshal([]byte(a.option("details")), &details) != nil {
		details = a.option("details")
	}
	links, images := pagerDutyContexts(a.option("contexts"))
	return &Service{Kind: incidentKind(fixedKey), format: format{chat: true}, send: func(ctx context.Context, c *Client, _ string, m *Message) error {
		event := object{"routing_key": key, "event_action": action, "dedup_key": cmp.Or(fixedKey, m.Key)}
		if m.Resolved && fixedKey == "" {
			event["event_action"] = "resolve"
			return c.post(ctx, request{url: endpoint, body: event})
		}
		links := links
		if m.Link != "" {
			links = append([]object{{"href": m.Link, "text": "Open in Drover"}}, links...)
		}
		maps.Copy(event, object{"client": client, "client_url": clientURL, "links": optionalList(links), "images": optionalList(images), "payload": object{
			"summary": format{limit: 1024, chat: true}.render(&Message{Title: m.Title, Body: m.Body}), "severity": severity,
			"source": cmp.Or(source, m.Fields["cluster"], "drover"), "custom_details": object{"message": m.text, "details": details},
		}})
		return c.post(ctx, request{url: endpoint, body: event})
	}}
}

// pagerDutyContexts reads a JSON list of contexts, or link:URL,image:URL.
func pagerDutyContexts(text string) (links, images []object) {
	type item struct{ Type, Href, Src, Text string }
	var items []item
	if json.Unmarshal([]byte(text), &items) != nil {
		for _, pair := range splitList(text, ",") {
			kind, address, _ := strings.Cut(pair, ":")
			items = append(items, item{Type: kind, Href: address, Src: address})
		}
	}
	for _, c := range items {
		switch c.Type {
		case "link":
			links = append(links, object{"href": c.Href, "text": c.Text})
		case "image":
			images = append(images, object{"src": c.Src})
		}
	}
	return links, images
}

// opsgenie is opsgenie://HOST/PREFIX/API_KEY. Opsgenie has no prefix, and Jira Service Management serves the same API below
// api.atlassian.com/jsm/ops/integration. An alert's message takes 130 characters, and its description 15,000.
func opsgenie(a *address) *Service {
	const alerts = "/v2/alerts"
	prefix, key := path.Split(strings.TrimRight(a.Path, "/"))
	a.require(key != "" && !strings.HasSuffix(prefix+key, alerts) && key != "integration",
		"the form is opsgenie://api.opsgenie.com/API_KEY, or opsgenie://api.atlassian.com/jsm/ops/integration/API_KEY")
	prefix = strings.TrimSuffix(strings.TrimRight(prefix, "/"), alerts) // the services' documentation shows the whole path
	endpoint, header := a.origin()+prefix+alerts, map[string]string{"Authorization": "GenieKey " + key}
	title, fixedKey, description := a.option("title"), a.option("alias"), keepStart(a.option("description"), 4000)
	options := object{
		"responders": opsgenieEntities(a.list("responders")), "visibleTo": opsgenieEntities(a.list("visibleto")),
		"actions": optionalList(a.list("actions")), "tags": optionalList(a.list("tags")),
	}
	for _, name := range []string{"entity", "source", "note", "user"} {
		options[name] = a.option(name)
	}
	priority := strings.ToUpper(a.option("priority"))
	a.require(opsgeniePriority.MatchString(priority), "option priority must be one of P1, P2, P3, P4, P5")
	options["priority"] = priority
	if pairs := a.list("details"); len(pairs) > 0 {
		details := map[string]string{}
		for _, pair := range pairs {
			name, value, _ := strings.Cut(pair, ":")
			details[name] = value
		}
		options["details"] = details
	}
	f := format{limit: 10000, chat: true}
	return &Service{Kind: incidentKind(fixedKey), format: f, send: func(ctx context.Context, c *Client, _ string, m *Message) error {
		if m.Resolved && fixedKey == "" {
			return c.post(ctx, request{url: endpoint + "/" + url.PathEscape(m.Key) + "/close?identifierType=alias", header: header, body: object{"note": m.text}})
		}
		alert := object{"message": keepStart(cmp.Or(title, oneLine(f.escape(m.Title))), 130), "alias": cmp.Or(fixedKey, m.Key), "description": m.text + description}
		maps.Copy(alert, options)
		return c.post(ctx, request{url: endpoint, header: header, body: alert})
	}}
}

// opsgenieEntities reads team:NAME, user:NAME and TYPE:ID.
func opsgenieEntities(list []string) any {
	var entities []object
	for _, item := range list {
		kind, name, _ := strings.Cut(item, ":")
		field := "name"
		if opsgenieID.MatchString(name) {
			field = "id"
		} else if kind == "user" {
			field = "username"
		}
		entities = append(entities, object{"type": kind, field: name})
	}
	return optionalList(entities)
}

var labelName = regexp.MustCompile(`^[a-zA-Z_]\w*$`)

// alertmanager is alertmanager+http://HOST:9093/PREFIX or alertmanager://HOST, for the API v2. $name=value adds a label.
func alertmanager(a *address) *Service {
	const alertsPath = "/api/v2/alerts"
	e := newEndpoint(a, func(name string) bool { return name == "disabletls" || strings.HasPrefix(name, "$") })
	e.url.Scheme, _, _ = strings.Cut(a.origin(), "://")
	e.url.Path, e.url.RawPath = strings.TrimSuffix(strings.TrimSuffix(a.Path, "/"), alertsPath)+alertsPath, ""
	for name := range e.fields {
		a.require(labelName.MatchString(name), "label name %q must consist of letters, digits and '_'", name)
	}
	// Alertmanager's receivers forward the annotations to chat services.
	f := format{chat: true}
	return &Service{Kind: Alerts, send: func(ctx context.Context, c *Client, _ string, m *Message) error {
		alerts := make([]object, 0, len(m.Alerts))
		for _, alert := range m.Alerts {
			labels := maps.Clone(alert.Labels)
			maps.Copy(labels, e.fields)
			maps.DeleteFunc(labels, func(_, value string) bool { return value == "" })
			summary, description, _ := strings.Cut(f.render(&alert.Message), "\n\n")
			alerts = append(alerts, object{
				"labels": labels, "annotations": object{"summary": summary, "description": description}, "generatorURL": alert.Message.Link,
				"startsAt": alert.Start.UTC().Format(time.RFC3339), "endsAt": alert.End.UTC().Format(time.RFC3339),
			})
		}
		return c.post(ctx, request{url: e.url.String(), header: e.header, body: alerts})
	}}
}
