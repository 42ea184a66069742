// SPDX-License-Identifier: Apache-2.0

package sender

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/tls"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strconv"
	"strings"
	"testing"
	"time"
	"unicode/utf16"
)

// received is a request to a mock.
type received struct {
	*http.Request
	t    *testing.T
	raw  string
	json any
}

// serve returns a Client whose requests all reach handler on loopback, whatever host they name.
func serve(t *testing.T, handler func(http.ResponseWriter, *received)) *Client {
	t.Helper()
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		raw, _ := io.ReadAll(r.Body)
		got := &received{Request: r, t: t, raw: string(raw)}
		if strings.HasPrefix(r.Header.Get("Content-Type"), "application/json") && json.Unmarshal(raw, &got.json) != nil {
			t.Errorf("invalid JSON: %s", raw)
		}
		handler(w, got)
	}))
	transport := &http.Transport{
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true},
		DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, server.Listener.Addr().String())
		},
	}
	t.Cleanup(func() { transport.CloseIdleConnections(); server.Close() })
	return &Client{Transport: transport}
}

// field returns the JSON value at a path such as embeds.0.title, or the form field.
func (r *received) field(path string) string {
	if r.Header.Get("Content-Type") == "application/x-www-form-urlencoded" {
		values, _ := url.ParseQuery(r.raw)
		return values.Get(path)
	}
	value := r.json
	for key := range strings.SplitSeq(path, ".") {
		index, err := strconv.Atoi(key)
		if list, ok := value.([]any); ok && err == nil && index < len(list) {
			value = list[index]
		} else {
			fields, _ := value.(map[string]any)
			value = fields[key]
		}
	}
	if text, ok := value.(string); ok || value == nil {
		return text
	}
	text, _ := json.Marshal(value)
	return string(text)
}

// mock is a service's contract, as its documentation describes it.
type mock struct {
	url     string
	request string            // method, host, path and query
	header  map[string]string // required headers
	fields  map[string]string // required values in the body
	text    string            // the field with the message; "" for the whole body
	// The limits are in UTF-16 units of the text, in its bytes, and in bytes of the request.
	characters, bytes, requestBytes int
	check                           func(*received) error

	status int // of a success, 200 by default
	reply  string
	// declines are responses with status 200 that report an error, and whether it is permanent.
	declines map[string]bool
	// failures are the service's own error responses, where the status alone is misleading or names no delay.
	failures map[response]Error
	anyReply bool // the user defines the response
}

type response struct {
	status                  int
	retryAfter, reset, body string // reset is X-RateLimit-Reset, at the Unix time 2000000000
}

// accept checks r against the contract, responds with success and returns the message.
func (m *mock) accept(w http.ResponseWriter, r *received) string {
	target, text := r.URL.RequestURI(), r.raw
	if m.text == "?text" {
		query := r.URL.Query()
		text = query.Get("text")
		query.Del("text")
		target = r.URL.Path + "?" + query.Encode()
	} else if m.text != "" {
		text = r.field(m.text)
	}
	if got := r.Method + " " + r.Host + target; got != m.request {
		r.t.Errorf("request %s, want %s", got, m.request)
	}
	for name, want := range m.header {
		if got := r.Header.Get(name); got != want {
			r.t.Errorf("header %s is %q, want %q", name, got, want)
		}
	}
	for path, want := range m.fields {
		if got := r.field(path); got != want {
			r.t.Errorf("field %s is %q, want %q", path, got, want)
		}
	}
	for _, size := range [][2]int{{len(utf16.Encode([]rune(text))), m.characters}, {len(text), m.bytes}, {len(r.raw), m.requestBytes}} {
		if size[1] > 0 && size[0] > size[1] {
			r.t.Errorf("size %d exceeds the limit of %d", size[0], size[1])
		}
	}
	if m.check != nil {
		if err := m.check(r); err != nil {
			r.t.Error(err)
		}
	}
	w.WriteHeader(cmp.Or(m.status, http.StatusOK))
	io.WriteString(w, m.reply)
	return text
}

const (
	secret      = "hunter2hunter2hunter2hunter2abcd"
	uuid        = "11111111-2222-3333-4444-555555555555"
	connector   = "/webhookb2/" + uuid + "@" + uuid + "/IncomingWebhook/" + secret + "/" + uuid + "/V2extra"
	workflow    = "prod-01.westus.logic.azure.com:443/workflows/abc/triggers/manual/paths/invoke?api-version=2016-06-01&sp=%2Ftriggers%2Fmanual%2Frun&sv=1.0&sig=" + secret
	card        = "attachments.0.content."
	captivePage = "<!DOCTYPE html><html>Please log in</html>"

	signalNetworkFailure = `{"error":"Failed to send (some) messages:\n+15550101: Network failure for \"+15550101\""}`
)

func maxLength(path string, limit int) func(*received) error {
	return func(r *received) error {
		if n := len([]rune(r.field(path))); n == 0 || n > limit {
			return fmt.Errorf("%s has %d characters, want 1 to %d", path, n, limit)
		}
		return nil
	}
}

var mocks = map[string]mock{
	"discord": {
		url: "discord://" + secret + "@123?username=bot&thread_id=7&splitLines=no&color=0xff0000", request: "POST discord.com/api/webhooks/123/" + secret + "?thread_id=7&wait=true",
		fields: map[string]string{"username": "bot", "allowed_mentions.parse": "[]", "embeds.0.color": "16711680", "embeds.1": "", "content": ""},
		text:   "embeds.0.description", characters: 4096, reply: `{"id":"1"}`,
	},
	"slack webhook": {
		url: "slack://hook:T00000000-B00000000-" + secret + "@webhook?icon=ghost", request: "POST hooks.slack.com/services/T00000000/B00000000/" + secret,
		fields: map[string]string{"channel": "", "icon_emoji": "ghost"}, text: "text", characters: 4000, reply: "ok", declines: map[string]bool{"Please log in": false},
	},
	"slack webhook with a path": {
		url: "slack://bot@T00000000/B00000000/" + secret + "?color=good&title=Ops", request: "POST hooks.slack.com/services/T00000000/B00000000/" + secret,
		fields: map[string]string{"username": "bot", "text": "Ops", "attachments.0.color": "good"}, text: "attachments.0.text", characters: 4000, reply: "ok",
	},
	"slack bot": {
		url: "slack://xoxb:123456789012-1234567890123-" + secret + "@C0123?thread_ts=1.2", request: "POST slack.com/api/chat.postMessage",
		header: map[string]string{"Authorization": "Bearer xoxb-123456789012-1234567890123-" + secret},
		fields: map[string]string{"channel": "C0123", "thread_ts": "1.2"}, text: "text", characters: 4000, reply: `{"ok":true}`,
		declines: map[string]bool{`{"ok":false,"error":"channel_not_found"}`: true, `{"ok":false,"error":"internal_error"}`: false},
	},
	"mattermost": {
		url: "mattermost://bot@chat.test:8065/" + secret + "/town-square?icon=https://x.test/i.png", request: "POST chat.test:8065/hooks/" + secret,
		fields: map[string]string{"username": "bot", "channel": "town-square", "icon_url": "https://x.test/i.png"}, text: "text", characters: 4000, reply: "ok",
		failures: map[response]Error{{status: 429, reset: "7", body: "limit exceeded"}: {RetryAfter: 7 * time.Second}},
	},
	"rocketchat": {
		url: "rocketchat://bot@chat.test/tokenA/" + secret + "/general", request: "POST chat.test/hooks/tokenA/" + secret,
		fields: map[string]string{"channel": "#general"}, text: "text", characters: 5000, reply: `{"success":true}`, declines: map[string]bool{`{"success":false}`: true},
		failures: map[response]Error{
			{status: 429, reset: "2000000049000", body: `{"success":false,"error":"[error-too-many-requests]"}`}: {RetryAfter: 49 * time.Second},
			{status: 400, reset: "2000000049000", body: `{"success":false,"error":"invalid-channel"}`}:           {Permanent: true},
		},
	},
	"rocketchat with a fragment": {
		url: "rocketchat://chat.test/tokenA/" + secret + "/#ops", request: "POST chat.test/hooks/tokenA/" + secret,
		fields: map[string]string{"channel": "#ops"}, text: "text", reply: `{"success":true}`,
	},
	"googlechat": {
		url: "googlechat://chat.googleapis.com/v1/spaces/A/messages?key=k&token=" + secret + "%3D", request: "POST chat.googleapis.com/v1/spaces/A/messages?key=k&token=" + secret + "%3D",
		text: "text", requestBytes: 32000, reply: `{"name":"spaces/A/messages/1"}`,
	},
	"hangouts": {
		url: "hangouts://chat.googleapis.com/v1/spaces/A/messages?key=k&token=" + secret, request: "POST chat.googleapis.com/v1/spaces/A/messages?key=k&token=" + secret,
		text: "text", requestBytes: 32000, reply: `{}`,
	},
	"zulip": {
		url: "zulip://bot%40x.test:" + secret + "@zulip.test/?stream=ops", request: "POST zulip.test/api/v1/messages",
		header: map[string]string{"Authorization": "Basic " + base64.StdEncoding.EncodeToString([]byte("bot@x.test:"+secret))},
		fields: map[string]string{"type": "stream", "to": "ops"}, check: maxLength("topic", 60), text: "content", characters: 10000,
		reply: `{"result":"success","id":1}`, declines: map[string]bool{`{"result":"error","msg":"no stream"}`: true},
		failures: map[response]Error{
			{status: 429, reset: "2000000060", body: `{"result":"error","code":"RATE_LIMIT_HIT","retry-after":28.5}`}: {RetryAfter: 28500 * time.Millisecond},
		},
	},
	"teams workflow": {
		url: "teams+https://" + workflow, request: "POST " + workflow, status: http.StatusAccepted, text: card + "body.1.inlines.0.text", requestBytes: 28 << 10,
		anyReply: true, fields: map[string]string{
			"type": "message", "attachments.0.contentType": "application/vnd.microsoft.card.adaptive", card + "type": "AdaptiveCard", card + "version": "1.2",
			card + "body.0.text": title, card + "actions.0.url": link,
		},
	},
	"teams workflow as an option": {
		url: "teams://?host=" + url.QueryEscape("https://"+workflow), request: "POST " + workflow, status: http.StatusAccepted, text: card + "body.1.inlines.0.text",
		anyReply: true,
	},
	"teams connector": {
		url: "teams://" + uuid + "@" + uuid + "/" + secret + "/" + uuid + "/V2extra?host=org.webhook.office.com", request: "POST org.webhook.office.com" + connector,
		fields: map[string]string{"@type": "MessageCard", "summary": title}, text: "text", requestBytes: 28 << 10, reply: "1",
		declines: map[string]bool{"Microsoft Teams endpoint returned HTTP error 429 with ContextId": false, "Microsoft Teams endpoint returned HTTP error 413": true},
	},
	"teams connector with its own URL": {
		url: "teams+https://org.webhook.office.com" + connector + "?color=ff0000", request: "POST org.webhook.office.com" + connector,
		fields: map[string]string{"themeColor": "ff0000"}, text: "text", reply: "1",
	},
	"telegram": {
		url: "telegram://1:" + secret + "@telegram?chats=-100:5&notification=no&title=Ops", request: "POST api.telegram.org/bot1:" + secret + "/sendMessage",
		fields: map[string]string{"chat_id": "-100", "message_thread_id": "5", "disable_notification": "true", "parse_mode": ""}, text: "text", characters: 4096,
		reply: `{"ok":true,"result":{}}`, declines: map[string]bool{`{"ok":false,"description":"Bad Request"}`: true},
	},
	"signal": {
		url: "signal://signal.test/+15550100/group.ab/cd=?token=" + secret, request: "POST signal.test:8080/v2/send", header: map[string]string{"Authorization": "Bearer " + secret},
		fields: map[string]string{"number": "+15550100", "recipients": `["group.ab/cd="]`}, text: "message", bytes: 2000, status: http.StatusCreated, reply: `{"timestamp":"1"}`,
		failures: map[response]Error{{status: 400, body: signalNetworkFailure}: {Permanent: true}}, // the other members have the message
	},
	"signal to a number": {
		url: "signal://:" + secret + "@signal.test/?source=+15550100&to=+15550101", request: "POST signal.test:8080/v2/send",
		fields: map[string]string{"number": "+15550100", "recipients": `["+15550101"]`, "text_mode": "normal"}, text: "message", status: http.StatusCreated,
		failures: map[response]Error{
			{status: 400, body: signalNetworkFailure}:                                                          {},
			{status: 400, body: `{"error":"Failed to send (some) messages: Unregistered user \"+15550101\""}`}: {Permanent: true},
		},
	},
	"lark": {
		url: "lark://open.feishu.cn/" + secret + "?secret=signing", request: "POST open.feishu.cn/open-apis/bot/v2/hook/" + secret,
		fields: map[string]string{"msg_type": "text"}, text: "content.text", requestBytes: 20 << 10, reply: `{"code":0}`,
		declines: map[string]bool{`{"code":19021,"msg":"sign match fail"}`: true, `{"code":11232}`: false},
		check: func(r *received) error {
			if want := base64.StdEncoding.EncodeToString(hmac.New(sha256.New, []byte(r.field("timestamp")+"\nsigning")).Sum(nil)); r.field("sign") != want {
				return fmt.Errorf("signature %q, want %q", r.field("sign"), want)
			}
			return nil
		},
	},
	"wecom": {
		url: "wecom://" + secret + "?mentioned_list=ann", request: "POST qyapi.weixin.qq.com/cgi-bin/webhook/send?key=" + secret,
		fields: map[string]string{"msgtype": "text", "text.mentioned_list": `["ann"]`}, text: "text.content", bytes: 2048, reply: `{"errcode":0}`,
		declines: map[string]bool{`{"errcode":93000}`: true, `{"errcode":45009}`: false},
	},
	"notifiarr": {
		url: "notifiarr://" + secret + "?channel=42", request: "POST notifiarr.com/api/v1/notification/passthrough/" + secret,
		fields: map[string]string{"notification.name": "Drover", "discord.ids.channel": "42"}, text: "discord.text.description", characters: 4096,
		reply: `{"result":"success"}`, declines: map[string]bool{`{"result":"error"}`: true},
	},
	"ntfy": {
		url: "ntfy://:" + secret + "@ntfy.test/ops?priority=High&actions=view,A,https://a.test;view,B,https://b.test&cache=no", request: "POST ntfy.test/ops",
		header: map[string]string{"X-Priority": "high", "Actions": "view,A,https://a.test;view,B,https://b.test", "Cache": "no"}, bytes: 4095, reply: `{"id":"1"}`,
	},
	"gotify": {
		url: "gotify://push.test/sub/" + secret + "?priority=8", request: "POST push.test/sub/message?token=" + secret,
		fields: map[string]string{"priority": "8"}, text: "message", reply: `{"id":1}`,
	},
	"gotify with the application's priority": {
		url: "gotify://push.test/" + secret + "?useheader=yes", request: "POST push.test/message", header: map[string]string{"X-Gotify-Key": secret},
		fields: map[string]string{"priority": ""}, text: "message", reply: `{"id":1}`,
	},
	"pushover": {
		url: "pushover://shoutrrr:" + secret + "@userkey/?devices=a,b&priority=1", request: "POST api.pushover.net/1/messages.json",
		fields: map[string]string{"token": secret, "user": "userkey", "device": "a,b", "priority": "1"}, text: "message", characters: 1024,
		reply: `{"status":1}`, declines: map[string]bool{`{"status":0,"errors":["user is invalid"]}`: true},
	},
	"pushbullet": {
		url: "pushbullet://" + secret + "/#ops", request: "POST api.pushbullet.com/v2/pushes", header: map[string]string{"Access-Token": secret},
		fields: map[string]string{"type": "note", "channel_tag": "ops", "device_iden": ""}, text: "body", reply: `{"active":true}`,
		check: maxLength("guid", 32), failures: map[response]Error{{status: 429, reset: "2000000600"}: {RetryAfter: 10 * time.Minute}},
	},
	"bark": {
		url: "bark://:" + secret + "@bark.test/?group=ops", request: "POST bark.test/push", fields: map[string]string{"device_key": secret, "group": "ops"},
		text: "body", requestBytes: 3800, reply: `{"code":200}`, declines: map[string]bool{`{"code":400}`: true, `{"code":500}`: false},
		failures: map[response]Error{
			{status: 500, body: `{"code":500,"message":"push failed: APNS push failed: BadDeviceToken"}`}:       {Permanent: true},
			{status: 500, body: `{"code":500,"message":"push failed: APNS push failed: ExpiredProviderToken"}`}: {},
		},
	},
	"join": {
		url: "join://shoutrrr:" + secret + "@join/?devices=phone", request: "POST joinjoaomgcd.appspot.com/_ah/api/messaging/v1/sendPush?apikey=" + secret + "&deviceId=phone&title=Drover",
		text: "?text", reply: `{"success":true}`, declines: map[string]bool{`{"success":false,"errorMessage":"No device"}`: true},
	},
	"ifttt": {
		url: "ifttt://" + secret + "/?events=failed&value1=one", request: "POST maker.ifttt.com/trigger/failed/with/key/" + secret,
		fields: map[string]string{"value1": "one"}, text: "value2", reply: "Congratulations!",
	},
	"pagerduty": {
		url: "pagerduty://events.pagerduty.com/" + secret + "?severity=Critical&contexts=link:https://wiki.test", request: "POST events.pagerduty.com/v2/enqueue",
		fields: map[string]string{
			"routing_key": secret, "event_action": "trigger", "dedup_key": "key", "payload.severity": "critical", "payload.source": "prod",
			"links.0.href": link, "links.1.href": "https://wiki.test",
		},
		check: maxLength("payload.summary", 1024), text: "payload.custom_details.message", requestBytes: 512 << 10, status: http.StatusAccepted, reply: `{"status":"success"}`,
	},
	"opsgenie": {
		url: "opsgenie://api.opsgenie.com/" + secret + "?responders=team:ops,user:ann&details=a:b&priority=P1", request: "POST api.opsgenie.com/v2/alerts",
		header: map[string]string{"Authorization": "GenieKey " + secret},
		fields: map[string]string{"alias": "key", "responders.0.name": "ops", "responders.1.username": "ann", "details.a": "b", "priority": "P1"},
		check:  maxLength("message", 130), text: "description", characters: 15000, status: http.StatusAccepted, reply: `{"result":"Request will be processed"}`,
	},
	"jira service management": {
		url:     "opsgenie://api.atlassian.com/jsm/ops/integration/" + secret + "?priority=p2",
		request: "POST api.atlassian.com/jsm/ops/integration/v2/alerts",
		header:  map[string]string{"Authorization": "GenieKey " + secret}, fields: map[string]string{"alias": "key", "priority": "P2"},
		check: maxLength("message", 130), text: "description", characters: 15000,
		status: http.StatusAccepted, reply: `{"result":"Request will be processed"}`,
	},
	"alertmanager": {
		url: "alertmanager+https://alerts.test:9093/prefix/?$severity=page&@X-Scope-OrgID=" + secret, request: "POST alerts.test:9093/prefix/api/v2/alerts",
		fields: map[string]string{
			"0.labels": `{"alertname":"A","severity":"page"}`, "0.annotations.summary": title, "0.generatorURL": link,
			"0.startsAt": "1970-01-01T00:00:00Z", "0.endsAt": "1970-01-01T00:01:00Z",
		},
		header: map[string]string{"X-Scope-OrgID": secret}, text: "0.annotations.description",
	},
	"a Slack-compatible webhook": {
		url: "https://chat.test/" + secret + "?messagekey=text", request: "POST chat.test/" + secret + "?messagekey=text", text: "text", characters: 4000,
		anyReply: true, reply: "<html>Thank you</html>",
	},
	"a Discord-compatible webhook": {
		url: "generic://chat.test/" + secret + "?template=json&messagekey=content", request: "POST chat.test/" + secret, text: "content", characters: 2000, status: http.StatusNoContent,
		anyReply: true,
	},
}

const (
	title = "[drover] job ns/a failed"
	link  = "https://drover.test/#/detail?kind=job&name=a"
)

func newMessage(log string) Message {
	m := Message{
		Title: title, Body: "Cause: exit code 3\n\n", Log: log, Footer: "Details: drover explain job/a", Link: link,
		ID: "id1", Key: "key", Fields: map[string]string{"cluster": "prod"},
	}
	m.Alerts = []Alert{{Labels: map[string]string{"alertname": "A", "severity": "warning", "namespace": ""}, Start: time.Unix(0, 0), End: time.Unix(60, 0), Message: m}}
	return m
}

func parse(t *testing.T, rawURL string) *Service {
	t.Helper()
	s, err := Parse(rawURL)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// send sends to the first recipient.
func send(t *testing.T, c *Client, rawURL string, m Message) error {
	t.Helper()
	s := parse(t, rawURL)
	return s.Send(t.Context(), c, s.Recipients[0], m)
}
