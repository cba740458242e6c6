// Subscribes with a persistent session of libpaho, reconnects, and prints each payload. Link with -lpaho-mqtt3cs.
//
// Usage: follow VERSION URL CLIENT_ID FILTER

#include <MQTTClient.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

static void subscribe_3(MQTTClient client, const char *filter) {
    MQTTClient_connectOptions options = MQTTClient_connectOptions_initializer;
    options.cleansession = 0;
    if (MQTTClient_connect(client, &options) == 0) MQTTClient_subscribe(client, filter, 1);
}

static void subscribe_5(MQTTClient client, const char *filter) {
    MQTTClient_connectOptions options = MQTTClient_connectOptions_initializer5;
    options.cleanstart = 0;
    MQTTProperties properties = MQTTProperties_initializer;
    MQTTProperty expiry = {.identifier = MQTTPROPERTY_CODE_SESSION_EXPIRY_INTERVAL, .value.integer4 = 600};
    MQTTProperties_add(&properties, &expiry);
    MQTTResponse response = MQTTClient_connect5(client, &options, &properties, NULL);
    if (response.reasonCode == 0) MQTTResponse_free(MQTTClient_subscribe5(client, filter, 1, NULL, NULL));
    MQTTResponse_free(response);
    MQTTProperties_free(&properties);
}

int main(int count, char **arguments) {
    if (count != 5) return 2;
    int is_v5 = !strcmp(arguments[1], "5");
    MQTTClient_createOptions create = MQTTClient_createOptions_initializer;
    if (is_v5) create.MQTTVersion = MQTTVERSION_5;
    MQTTClient client;
    if (MQTTClient_createWithOptions(&client, arguments[2], arguments[3], MQTTCLIENT_PERSISTENCE_NONE, NULL, &create))
        return 1;
    for (;; sleep(1)) {
        (is_v5 ? subscribe_5 : subscribe_3)(client, arguments[4]);
        while (MQTTClient_isConnected(client)) {
            char *topic = NULL;
            int length = 0;
            MQTTClient_message *message = NULL;
            MQTTClient_receive(client, &topic, &length, &message, 1000);
            if (!message) continue;
            printf("%.*s\n", message->payloadlen, (char *)message->payload);
            MQTTClient_freeMessage(&message);
            MQTTClient_free(topic);
        }
    }
}
