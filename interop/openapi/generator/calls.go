// Calls with the Go client of OpenAPI Generator. The same as calls.py. The suite has written mqtt/* over MQTT.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"reflect"
	"strings"

	"banyan"
)

// In microseconds. Neither 32 bits nor a float32 can hold it.
const timestamp = 1_700_000_000_123_456

var ctx = context.Background()

func main() {
	configuration := banyan.NewConfiguration()
	configuration.Servers = banyan.ServerConfigurations{{URL: os.Args[1]}}
	configuration.HTTPClient = &http.Client{Transport: laterVersion{}}
	client := banyan.NewAPIClient(configuration)

	revision := write(client)
	read(client)
	list(client)
	follow(client, revision)
	query(client)
	transact(client, revision)
	configuration.AddDefaultHeader("Authorization", "Bearer "+os.Args[2])
	administer(client)
	fmt.Println("Go client of OpenAPI Generator: all calls passed")
}

// Adds a field to each answer and to its items, as a later version of Banyan may.
type laterVersion struct{}

func (laterVersion) RoundTrip(request *http.Request) (*http.Response, error) {
	response, err := http.DefaultTransport.RoundTrip(request)
	isPayload := request.Method == http.MethodGet && strings.HasPrefix(request.URL.Path, "/v1/topics/")
	if err != nil || isPayload || !strings.HasSuffix(response.Header.Get("Content-Type"), "json") {
		return response, err
	}
	defer response.Body.Close()
	var answer map[string]any
	decoder := json.NewDecoder(response.Body)
	decoder.UseNumber()
	check(decoder.Decode(&answer))
	for _, name := range []string{"items", "results"} {
		items, _ := answer[name].([]any)
		for _, item := range items {
			item.(map[string]any)["added_later"] = true
		}
	}
	answer["added_later"] = true
	body, err := json.Marshal(answer)
	response.Body = io.NopCloser(strings.NewReader(string(body)))
	return response, err
}

// Returns the revision of the last write, which is that of go/ivy/state.
func write(client *banyan.APIClient) int64 {
	// The client takes bytes as a file.
	body, writer, err := os.Pipe()
	check(err)
	_, err = writer.WriteString(`{"water":1}`)
	check(err)
	check(writer.Close())
	put := must(client.WritesAPI.PutTopic(ctx, "go/fern/state").Body(body).Execute())
	equal(put.PutAnswer.Applied, true)

	patch := map[string]any{"light": "on"}
	equal(must(client.WritesAPI.PatchTopic(ctx, "go/fern/state").Body(patch).Execute()).Applied, true)

	message := banyan.Publish{Topic: "go/ivy/state", Json: map[string]any{"water": 5}}
	message.SetRetain(true)
	message.SetIfRevision(1 << 40)
	_, _, err = client.WritesAPI.Publish(ctx).PublishRequest(banyan.PublishRequest{Publish: &message}).Execute()
	equal(problemOf(err).Type, "/problems/condition-failed")

	message.SetIfRevision(0)
	message.SetTimestampUs(timestamp)
	published := must(client.WritesAPI.Publish(ctx).PublishRequest(banyan.PublishRequest{Publish: &message}).Execute())
	return published.PublishAnswer.GetRevision()
}

func read(client *banyan.APIClient) {
	for topic, payload := range map[string]string{
		"go/fern/state": `{"water":1,"light":"on"}`,
		"mqtt/text":     "21.5 °C",
		"mqtt/json":     `{"on": true}`,
		"mqtt/binary":   "\x00\xff\xfe",
	} {
		file := must(client.ReadsAPI.GetTopic(ctx, topic).Execute())
		bytes, err := io.ReadAll(file)
		check(err)
		check(os.Remove(file.Name()))
		equal(string(bytes), payload)
	}
}

func list(client *banyan.APIClient) {
	first := must(client.ReadsAPI.ListTopics(ctx).Filter("go/#").Limit(1).Execute())
	second := must(client.ReadsAPI.ListTopics(ctx).Cursor(first.GetNext()).Execute())
	equal([]string{first.Items[0].Topic, second.Items[0].Topic}, []string{"go/fern/state", "go/ivy/state"})
	equal(second.Items[0].Timestamp, timestamp)
	equal(second.GetNext(), "")
}

func follow(client *banyan.APIClient, revision int64) {
	feed := client.FeedsAPI.GetChanges(ctx).Filter([]string{"go/#"}).Feed("longpoll")
	pages := make(chan *banyan.ChangesPage)
	go func() { pages <- must(feed.Since(fmt.Sprint(revision)).Execute()) }()
	must(client.WritesAPI.PatchTopic(ctx, "go/moss/state").Create(true).Body(map[string]any{"water": 9}).Execute())
	page := <-pages
	equal(page.Items[0].Json, any(map[string]any{"water": 9.0}))

	must(client.WritesAPI.DeleteTopic(ctx, "go/moss/state").Execute())
	change := must(feed.Since(page.Next).Execute()).Items[0]
	equal([]any{change.Topic, change.GetDeleted()}, []any{"go/moss/state", true})
}

func query(client *banyan.APIClient) {
	plants := client.ObjectsAPI.QueryObjects(ctx).Filter("go/+")
	dry := must(plants.Where("$.state.water < :least").Params(`{"least":3}`).Execute())
	equal(len(dry.Items), 1)
	equal(dry.Items[0].Topic, "go/fern")

	totals := must(plants.GroupBy("topic[0]").Total("timestamp").Execute())
	equal(totals.Groups[0].GetMin(), timestamp)
}

func transact(client *banyan.APIClient, revision int64) {
	unchanged, recent := banyan.NewCondition("go/ivy/state"), banyan.NewCondition("go/ivy/state")
	unchanged.SetRevision(revision)
	recent.SetTimestampAfter(timestamp - 1)
	all := banyan.NewListOperation("go/#")
	all.SetOrder(banyan.DESC)
	request := client.WritesAPI.Transact(ctx).Transaction(banyan.Transaction{
		If: []banyan.Condition{*unchanged, *recent},
		Then: []banyan.Operation{
			{Put: banyan.NewPut(banyan.MessageOperation{Topic: "go/ivy/state", Json: 6})},
			{ListRecords: banyan.NewListRecords(*all)},
		},
		Else: []banyan.Operation{{Get: banyan.NewGet(banyan.GetOperation{Topic: "go/ivy/state"})}},
	})

	answer := must(request.IdempotencyKey("go").Execute())
	equal(answer.Succeeded, true)
	equal(answer.Results[0].PutAnswer.GetRevision(), answer.Revision)
	equal(answer.Results[1].ListResult.Items[0].Json, any(6.0))
	equal(must(request.IdempotencyKey("go").Execute()).Revision, answer.Revision)

	late := must(request.Execute())
	equal(late.Succeeded, false)
	equal(late.Results[0].Record.Revision, answer.Revision)
}

// The types whose names or words collide in generated code, unless the description avoids it.
func administer(client *banyan.APIClient) {
	user := banyan.NewUserSettings()
	user.SetPassword("correct horse battery")
	must(client.SecurityAPI.PutUser(ctx, "go").UserSettings(*user).Execute())
	equal(must(client.SecurityAPI.GetUser(ctx, "go").Execute()).HasPassword, true)

	token := banyan.NewTokenSettings([]string{"allow read go/#"})
	token.SetUser("go")
	token.SetExpiresS(60)
	equal(must(client.SecurityAPI.CreateToken(ctx).TokenSettings(*token).Execute()).GetExpiresAt() > timestamp, true)

	view := banyan.ViewDefinition{Filter: banyan.PtrString("go/#"), Key: "$.water"}
	must(client.ViewsAPI.PutView(ctx, "go").ViewDefinition(view).Execute())
	must(client.ViewsAPI.GetView(ctx, "go").Execute())

	equal(len(must(client.ClusterAPI.GetCluster(ctx).Execute()).Members), 3)
	equal(strings.Contains(must(client.NodeAPI.GetMetrics(ctx).Execute()), "banyan_"), true)
}

func must[T any](answer T, _ *http.Response, err error) T {
	check(err)
	return answer
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func equal[T any](actual, expected T) {
	if !reflect.DeepEqual(actual, expected) {
		panic(fmt.Sprintf("expected %#v, got %#v", expected, actual))
	}
}

func problemOf(err error) banyan.Problem {
	var failure *banyan.GenericOpenAPIError
	equal(errors.As(err, &failure), true)
	return failure.Model().(banyan.Problem)
}
