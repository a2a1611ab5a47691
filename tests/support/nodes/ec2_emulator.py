"""Runs moto as the EC2 API of a practice cluster, and operates the power switch of each instance that it stops.

Usage: ec2_emulator.py ADDRESS SETTINGS_FILE. This runs with moto on its path, and does not import corotui. It reads
{"switches": {NODE: SCRIPT}, "policies": {USER: POLICY}} from the file, and prints its port, instances and keys as JSON.
"""

import json
import os
import subprocess
import sys
import threading
from pathlib import Path

REGION = "eu-west-1"


def main(address: str, settings_file: str) -> None:
    os.environ |= {"AWS_EC2_METADATA_DISABLED": "true", "MOTO_EC2_LOAD_DEFAULT_AMIS": "false"}
    import boto3
    from moto import settings
    from moto.ec2.models.instances import Instance
    from moto.moto_server.werkzeug_app import DomainDispatcherApplication, create_backend_app
    from werkzeug.serving import make_server

    wanted = json.loads(Path(settings_file).read_text())
    server = make_server(address, 0, DomainDispatcherApplication(create_backend_app), threaded=True)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    session = boto3.Session("unused", "unused", region_name=REGION)
    endpoint = f"http://{address}:{server.port}"
    ec2 = session.client("ec2", endpoint_url=endpoint)
    instances = {
        node: ec2.run_instances(ImageId="ami-12345678", MinCount=1, MaxCount=1)["Instances"][0]["InstanceId"]
        for node in wanted["switches"]
    }
    iam = session.client("iam", endpoint_url=endpoint)
    keys = {}
    for user, policy in wanted["policies"].items():
        iam.create_user(UserName=user)
        iam.put_user_policy(UserName=user, PolicyName="fencing", PolicyDocument=json.dumps(policy))
        key = iam.create_access_key(UserName=user)["AccessKey"]
        keys[user] = (key["AccessKeyId"], key["SecretAccessKey"])
    settings.INITIAL_NO_AUTH_ACTION_COUNT = 0  # from now on, moto verifies signatures and policies
    switches = {instances[node]: script for node, script in wanted["switches"].items()}

    def with_switch(method, power):
        def switch(instance):
            subprocess.run(["sh", switches[instance.id], "set", "power", power], check=True)
            return method(instance)

        return switch

    Instance.stop = with_switch(Instance.stop, "0")
    Instance.start = with_switch(Instance.start, "1")
    print(json.dumps({"endpoint": endpoint, "instances": instances, "keys": keys}), flush=True)
    sys.stdin.read()  # ends with the test


if __name__ == "__main__":
    main(*sys.argv[1:])
